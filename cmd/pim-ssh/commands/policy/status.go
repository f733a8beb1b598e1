package policy

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/client"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit"
)

func statusCommand(env *cli.Env) *cobra.Command {
	var deployment string
	cmd := &cobra.Command{
		Use:   "status [FILE]",
		Short: "check whether a policy.yaml is the policy in force",
		Long: "Compares FILE (default: policy.yaml) with the policy that the brokers use, and prints what signing\n" +
			"it would change. It exits with 0 if the file is in force, and with 7 if it is not.\n\n" +
			"With --deployment it needs no key and no setup, so you can run it in CI. It verifies the\n" +
			"stewards' signatures on every revision since the first.",
		Example: "  pim-ssh policy status\n\n" +
			"  # In CI\n" +
			"  pim-ssh policy status policy.yaml --deployment \"$PIM_SSH_DEPLOYMENT\"",
		Args: cli.AtMostOneArg("FILE", "pim-ssh policy status policy.yaml"),
		RunE: func(cmd *cobra.Command, args []string) error {
			path := policyedit.SourcePath(env, strings.Join(args, ""))
			file, err := policyedit.ReadFile(env, path)
			if err != nil {
				return err
			}

			s := policyedit.Source{Path: path, File: file}
			var p policyedit.Published
			if cmd.Flags().Changed("deployment") {
				p, err = readWithoutJoining(cmd.Context(), env, deployment, &s.Document)
			} else {
				p, err = readAsMember(cmd.Context(), env)
			}
			if err != nil {
				return err
			}
			return policyedit.PrintStatus(env, s, p)
		},
	}
	cmd.Flags().StringVar(&deployment, "deployment", "", "the deployment's `ID` or a revision's hash, for a computer that has not joined it")
	return cmd
}

func readAsMember(ctx context.Context, env *cli.Env) (policyedit.Published, error) {
	c, err := env.Connect(ctx)
	if errors.Is(err, client.ErrNotJoined) {
		return policyedit.Published{}, cli.Invalid("add --deployment ID; a steward sees the ID with: pim-ssh account whoami", "%v", err)
	}
	if err != nil {
		return policyedit.Published{}, err
	}

	p, err := readPublished(ctx, env, c.Chain())
	if err == nil && c.Oversees() {
		if waiting, err := c.Proposal(ctx); err != nil {
			env.Term.Warn("cannot check whether a revision is waiting for signatures: %v", err)
		} else if waiting != nil {
			p.Waiting = waiting.Next
		}
	}
	return p, err
}
