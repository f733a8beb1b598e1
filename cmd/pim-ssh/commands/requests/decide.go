package requests

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestflow"
	"pim-ssh/cmd/pim-ssh/term"
)

// ApproveCommand is pim-ssh approve.
func ApproveCommand(env *cli.Env) *cobra.Command {
	flags := requestflow.DecisionInput{Verdict: statement.Approve}
	cmd := decisionCommand(env, &flags, "approve [ID]", "approve a request")
	cmd.Long += "\n\nYou can approve fewer hosts or less time than was requested, but never more."
	cmd.Example = `  pim-ssh approve r-7k2mq

  # Approve less than was requested
  pim-ssh approve r-7k2mq --for 30m --host db1

  # Decide requests as they arrive
  pim-ssh approve --watch`

	cmd.Flags().StringVar(&flags.Duration, "for", "", "limit the grant to this `DURATION`")
	cmd.Flags().StringSliceVar(&flags.Hosts, "host", nil,
		"approve only these `HOSTS` from the request (comma-separated)")
	_ = cmd.RegisterFlagCompletionFunc("host", completeRequestedHosts(env)) // fails only for an unknown flag
	cmd.Flags().StringVar(&flags.Valid, "valid", "",
		"how long your approval stays valid while others are missing, as a `DURATION` (default: until the request expires)")
	cmd.Flags().StringVar(&flags.Code, "totp", "",
		"a TOTP `CODE` or recovery code, if the role requires MFA")

	watch := cmd.Flags().BoolP("watch", "w", false, "keep running, and ask about each request that you can decide")
	decideOne := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case !*watch:
			return decideOne(cmd, args)
		case len(args) > 0 || slices.ContainsFunc([]string{"yes", "totp", "host", "for", "why"}, cmd.Flags().Changed):
			return cli.Usage("pim-ssh approve --watch", "--watch asks about each request, so it takes no ID, --yes, --totp, --host, --for or --why")
		case !env.MayAsk():
			return cli.Usage("pim-ssh inbox --watch", "approve --watch needs a terminal")
		}
		return env.Connected(func(ctx context.Context, c *cli.Connection, _ []string) error { return approveEach(ctx, c, flags) })(cmd, args)
	}
	return cmd
}

// approveEach asks about each request, oldest first, until the context ends.
func approveEach(ctx context.Context, c *cli.Connection, flags requestflow.DecisionInput) error {
	c.Term.Info("waiting for requests; y approves one, Enter alone skips it, and Ctrl-C quits")
	isDone := map[broker.RequestID]bool{}
	return onEachChange(ctx, c, func() error {
		for {
			if err := c.WithSignIn(ctx, c.CheckCanSign); err != nil {
				return err
			}
			waiting, _, err := requestflow.Decidable(ctx, c)
			waiting = slices.DeleteFunc(waiting, func(r client.Request) bool { return isDone[r.ID()] })
			if len(waiting) == 0 {
				return err
			}

			r := slices.MinFunc(waiting, func(a, b client.Request) int { return cmp.Compare(a.Created, b.Created) })
			saidYes := false
			err = requestflow.Decide(ctx, c, r, flags, func(ctx context.Context, card term.Card, question string) error {
				c.Term.Info("")
				term.DropTypeahead()
				err := c.Agree(ctx, card, false, question, cli.ErrNo)
				saidYes = err == nil
				return err
			})
			if ctx.Err() != nil {
				return err
			}
			if errors.Is(err, cli.ErrNo) {
				c.Term.Info("skipped; to deny it: pim-ssh deny %s --why …", cli.ShortID(r.ID()))
			}
			c.ShowError(cli.Cause(err))
			if broker.KindOf(err) == broker.Unavailable {
				return err
			}
			isDone[r.ID()] = err == nil || !saidYes // after a wrong TOTP code, for example, ask again
			if err := c.Update(ctx); err != nil {   // the answer may have taken hours
				return err
			}
		}
	})
}

// DenyCommand is pim-ssh deny.
func DenyCommand(env *cli.Env) *cobra.Command {
	cmd := decisionCommand(env, &requestflow.DecisionInput{Verdict: statement.Deny}, "deny [ID]", "deny a request")
	cmd.Aliases = []string{"reject"}
	cmd.Long += "\n\nA single denial ends the request. The role's approvers can deny it, even after approving it, and so\n" +
		"can operators and stewards."
	cmd.Example = `  pim-ssh deny r-7k2mq --why "use the read-only role for this"`
	return cmd
}

func decisionCommand(env *cli.Env, flags *requestflow.DecisionInput, use, short string) *cobra.Command {
	cmd := &cobra.Command{
		Use:   use,
		Short: short,
		Long: "The request is verified on this computer and shown to you for confirmation. Your decision is signed\n" +
			"with your own key and applies only to the exact request that you were shown. Without a terminal,\n" +
			"--yes is required. Without an ID, you pick from a list and always confirm.",
	}
	takeID(env, cmd, "pim-ssh inbox", inboxRequests, true, func(ctx context.Context, c *cli.Connection, id string) error {
		if cmd.Flags().NArg() == 0 {
			// Ignore --yes if the request was picked from a list, which shows too little to sign without confirmation.
			flags.Yes = false
			flags.IsUnseen = true
		}
		return requestflow.DecideByID(ctx, c, id, *flags)
	})
	cmd.Flags().StringVar(&flags.Reason, "why", "", "the reason for your decision; the requester sees this `TEXT`")
	cmd.Flags().BoolVarP(&flags.Yes, "yes", "y", false, "skip the confirmation prompt")
	return cmd
}
