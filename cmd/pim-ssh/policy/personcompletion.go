package policy

import (
	"context"

	"github.com/spf13/cobra"

	"pim-ssh/broker/policy"
	"pim-ssh/cmd/pim-ssh/cli"
)

// complete completes names from the policy that the command would change: the file, or with --propose the current one.
func (c *personChange) complete(env *cli.Env, names func(*policy.Document) []string) cobra.CompletionFunc {
	return cli.Complete(env, func(_ context.Context, to *cli.Connection, _ string) []string {
		if file, err := readSource(sourcePath(env, c.flags.Path)); err == nil && !c.propose {
			return names(&file.Document)
		}
		return names(to.Policy())
	})
}

func userNames(doc *policy.Document) []string {
	return cli.Names(doc.People)
}

func groupNames(doc *policy.Document) []string {
	return cli.Names(doc.Groups)
}
