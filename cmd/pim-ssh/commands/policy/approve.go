package policy

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit"
)

func approveCommand(env *cli.Env) *cobra.Command {
	var flags policyedit.RevisionFlags
	var second bool
	cmd := &cobra.Command{
		Use:   "approve [HASH]",
		Short: "review and sign a revision that another steward proposed",
		Long: "Verifies the proposed revision against the policy history on this computer, shows what it changes\n" +
			"and who has signed it, and asks you to confirm. The last required signature publishes it.\n\n" +
			"With HASH, only that revision is signed. --yes requires the full hash, because you do not review\n" +
			"the revision before signing it.",
		Example: "  pim-ssh policy approve\n\n" +
			"  # Add a custodian's signature to a change of breakglass\n" +
			"  pim-ssh policy approve --custodian c1 --key /media/usb/c1",
		Args: cli.AtMostOneArg("HASH", "pim-ssh policy approve"),
		RunE: func(cmd *cobra.Command, args []string) error {
			hash := strings.Join(args, "")
			if _, err := statement.ParseHash(hash); err != nil && flags.Yes {
				return cli.Usage("add the hash that pim-ssh inbox --json shows, or leave out --yes to review the revision on a terminal",
					"--yes requires the full hash of the revision")
			}
			c, p, err := connectToProposal(cmd.Context(), env, hash)
			if err != nil {
				return err
			}
			return policyedit.Approve(cmd.Context(), c, p, flags, second)
		},
	}

	set := cmd.Flags()
	flags.Add(cmd)
	set.StringVar(&flags.Custodian, "custodian", "", custodianUsage)
	set.BoolVar(&second, "allow-second", false, "with --yes, sign even if you already signed another revision with "+
		"this number")
	return cmd
}

// connectToProposal connects and returns the proposed revision. If a hash prefix is given, the revision must match it.
func connectToProposal(ctx context.Context, env *cli.Env, hash string) (*cli.Connection, *client.Proposal, error) {
	c, err := env.Connect(ctx)
	if err != nil {
		return nil, nil, err
	}
	p, err := findProposal(ctx, c, hash)
	return c, p, err
}

func findProposal(ctx context.Context, c *cli.Connection, hash string) (*client.Proposal, error) {
	p, err := c.Proposal(ctx)
	switch {
	case err != nil:
		return nil, err
	case p == nil && c.WaitingRevision() != nil:
		return nil, cli.Missing("pim-ssh policy stop, to keep it from taking effect", "revision %d has all its signatures, "+
			"and takes effect %s", c.Announced().Revision, c.Time(c.Announced().From))
	case p == nil:
		return nil, cli.Missing("pim-ssh policy log", "no revision is waiting for signatures; the current revision is %d", c.Chain().Ref().Revision)
	case !strings.HasPrefix(p.Proof.Hash().String(), hash):
		return nil, cli.Missing("pim-ssh inbox", "%s is not waiting for signatures; the pending revision is %s, "+
			"proposed by %s", hash, p.Proof.Hash(), p.By)
	}
	return p, nil
}

func declineCommand(env *cli.Env) *cobra.Command {
	var why string
	cmd := &cobra.Command{
		Use:     "decline [HASH] --why TEXT",
		Short:   "reject a proposed revision, or withdraw your own",
		Example: "  pim-ssh policy decline --why \"erin has not finished her on-call training\"",
		Args:    cli.AtMostOneArg("HASH", policyedit.DeclineHint),
		RunE: func(cmd *cobra.Command, args []string) error {
			if strings.TrimSpace(why) == "" {
				return cli.Usage(policyedit.DeclineHint, "--why is required: tell the other stewards why you decline")
			}
			c, p, err := connectToProposal(cmd.Context(), env, strings.Join(args, ""))
			if err != nil {
				return err
			}
			return decline(cmd.Context(), c, p, why)
		},
	}
	cmd.Flags().StringVar(&why, "why", "", "the reason, as `TEXT` for the audit log and the other stewards")
	return cmd
}

func decline(ctx context.Context, c *cli.Connection, p *client.Proposal, why string) error {
	if err := policyedit.CheckSteward(c); err != nil {
		return err
	}
	if err := c.Decline(ctx, p, why); err != nil {
		return err
	}
	if a := c.Announced(); a != nil && a.Proof.Hash() == p.Proof.Hash() {
		c.Term.Warn("custodians also signed it, so it will still take effect unless the stewards publish another "+
			"revision %d first", a.Revision)
	}

	if c.JSON() {
		return c.Term.JSON(policyedit.NewOutcome(p.Next.Revision, p.Proof.Hash(), "declined", p.Signed))
	}
	c.Term.Result("%s", p.Proof.Hash())
	c.Term.Info("revision %d, proposed by %s, is no longer pending", p.Next.Revision, p.By)
	return nil
}
