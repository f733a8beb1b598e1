package policy

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit"
)

// diffJSON is what policy diff prints with -o json.
type diffJSON struct {
	From    string   `json:"from"`
	To      string   `json:"to"`
	Changes []string `json:"changes"`
}

func diffCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "diff [[OLDFILE] FILE]",
		Short: "show what a policy.yaml would change",
		Long: "Compares FILE (default: policy.yaml) with the latest revision, or compares two files. Like diff,\n" +
			"it exits with 0 if they are equivalent and with 1 if they differ.",
		Example: "  # Compare policy.yaml with the current revision\n" +
			"  pim-ssh policy diff\n\n" +
			"  # Compare two files\n" +
			"  pim-ssh policy diff before.yaml after.yaml",
		Args: cli.AtMostTwoArgs("FILE", "pim-ssh policy diff policy.yaml"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 {
				return diffFiles(cmd.Context(), env, args[0], args[1])
			}
			return diffWithCurrent(cmd.Context(), env, policyedit.SourcePath(env, strings.Join(args, "")))
		},
	}
}

// diffWithCurrent compares the revision that a file would produce with the newest revision.
func diffWithCurrent(ctx context.Context, env *cli.Env, path string) error {
	file, err := policyedit.ReadFile(env, path)
	if err != nil {
		return err
	}
	c, err := env.ConnectOrOffline(ctx)
	if err != nil {
		return err
	}
	old := c.Policy()
	next := file.Next(c.Chain(), old.Expires)
	policyedit.WarnOfRemovedKeys(ctx, env, c, old, &next)
	return printDifference(env, fmt.Sprintf("revision %d", c.Chain().Ref().Revision), path, old, &next)
}

func diffFiles(ctx context.Context, env *cli.Env, old, path string) error {
	before, err := policyedit.ReadFile(env, old)
	if err != nil {
		return err
	}
	after, err := policyedit.ReadFile(env, path)
	if err != nil {
		return err
	}
	after.Inherit(&before.Document)
	policyedit.WarnOfRemovedKeys(ctx, env, nil, &before.Document, &after.Document)
	return printDifference(env, old, path, &before.Document, &after.Document)
}

// printDifference prints the differences between two policies. Like diff(1), it fails if there are any, so that scripts
// notice.
func printDifference(env *cli.Env, from, to string, before, after *policy.Document) error {
	changes := policyfile.Difference(before, after)
	if env.JSON() {
		if err := env.Term.JSON(diffJSON{from, to, append([]string{}, changes...)}); err != nil {
			return err
		}
	} else {
		for _, line := range changes {
			env.Term.Result("%s", line)
		}
		printNewlyGrantOnly(env, before, after)
	}

	if len(changes) > 0 {
		return fmt.Errorf("%s differs from %s: %s", to, from, text.Count(len(changes), "change"))
	}
	env.Term.Info("%s is equivalent to %s", to, from)
	return nil
}

func printNewlyGrantOnly(env *cli.Env, before, after *policy.Document) {
	for _, line := range policyfile.NewlyGrantOnly(before, after) {
		env.Term.Info("%s", line)
	}
}
