package block

import (
	"context"

	"github.com/spf13/cobra"

	"pim-ssh/broker/api"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/cmd/pim-ssh/blocklist"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// SubjectCommand is pim-ssh subject, the older command for SSO identities alone.
func SubjectCommand(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "subject", Example: "  pim-ssh subject list",
		Short: "block, unblock or list SSO identities (the older form of pim-ssh block)"}
	cmd.AddCommand(subjectChangeCommand(env, false, &cobra.Command{
		Use:   "block USER",
		Short: "block the SSO identity of a user or a CI job",
		Long:  "Does what pim-ssh block does, but leaves the keys that the policy lists alone.",
		Example: "  pim-ssh subject block zoe@corp --why \"left on 31 March\"\n" +
			"  pim-ssh subject block deploy --why \"INC-52 runner compromised\"",
	}), subjectChangeCommand(env, true, &cobra.Command{
		Use:     "unblock USER",
		Short:   "unblock an SSO identity (stewards only)",
		Example: `  pim-ssh subject unblock zoe@corp --why "blocked by mistake"`,
	}), &cobra.Command{
		Use:     "list",
		Short:   "list the blocked SSO identities and workload identities",
		Example: "  pim-ssh subject list",
		Args:    cli.NoArgs("pim-ssh subject list"),
		RunE:    connected(env, listSubjects),
	})
	return cli.Group(cmd)
}

func subjectChangeCommand(env *cli.Env, lift bool, cmd *cobra.Command) *cobra.Command {
	typed := blocklist.Change{Lift: lift}
	cmd.Args = cli.OneArg("USER", `pim-ssh block zoe@corp --why "…"`)
	addSubjectFlag(cmd, &typed)
	attach(cmd, env, &typed, func(ctx context.Context, c *cli.Connection) error {
		err := typed.ApplyToSubjects(ctx, c)
		if _, listed := c.Policy().People[typed.User()]; err == nil && listed && !lift && !c.JSON() {
			c.Term.Warn("the SSH keys of %s in the policy still work; to block them too: pim-ssh block %[1]s --why \"…\"", typed.User())
		}
		return err
	})
	return cmd
}

func listSubjects(ctx context.Context, c *cli.Connection) error {
	blocked, err := cli.Read(ctx, c, (*api.Client).BlockedSubjects)
	if err != nil {
		return err
	}
	if len(blocked) == 0 {
		c.Term.Info("no SSO identity is blocked")
	}
	if c.JSON() {
		return term.JSONLines(c.Term, blocked)
	}
	for _, b := range blocked {
		c.Term.Result("%s, by %s at %s: %s", summary.SubjectText(b.Of, b.Issuer, b.Subject), b.By, c.Instant(b.At), b.Why)
	}
	return nil
}
