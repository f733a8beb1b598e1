package requests

import (
	"context"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestflow"
)

// InboxCommand is pim-ssh inbox.
func InboxCommand(env *cli.Env) *cobra.Command {
	var watch bool
	cmd := &cobra.Command{
		Use:   "inbox",
		Short: "list requests and reviews that are waiting for you",
		Long: "The inbox has the requests that you can approve or deny now, and the emergency grants,\n" +
			"break-glass sessions and eligibility that you can review. Stewards, who sign the policy, also see\n" +
			"revisions to sign and changes that the policy needs.",
		Example: `  pim-ssh inbox
  pim-ssh inbox --watch`,
		Args: cli.NoArgs("pim-ssh inbox"),
		RunE: env.Connected(func(ctx context.Context, c *cli.Connection, _ []string) error {
			if watch {
				return watchInbox(ctx, c)
			}
			return requestflow.ListInbox(ctx, c)
		}),
	}
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "keep running and print each new item, until you press Ctrl-C")
	return cmd
}

// watchInbox prints each item once, until the context ends.
func watchInbox(ctx context.Context, c *cli.Connection) error {
	c.Term.Info("watching for new items; to decide, run: pim-ssh approve ID, or pim-ssh deny ID --why …")
	printed := map[string]bool{}
	return onEachChange(ctx, c, func() error {
		inbox, err := requestflow.ReadInbox(ctx, c)
		if err != nil {
			return err
		}
		return inbox.PrintNew(c, printed)
	})
}

// onEachChange refreshes the policy and calls look, now and whenever the inbox may have changed. It outlasts an outage of
// the brokers.
func onEachChange(ctx context.Context, c *cli.Connection, look func() error) error {
	changes := c.Changes(nil)
	changes.Others = true
	for {
		err := c.Update(ctx)
		if err == nil {
			err = look()
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil && broker.KindOf(err) != broker.Unavailable {
			return err
		}
		if err := changes.Next(ctx); err != nil {
			return err
		}
	}
}
