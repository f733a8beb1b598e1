package requests

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/audit/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// CancelCommand is pim-ssh cancel.
func CancelCommand(env *cli.Env) *cobra.Command {
	var flags endFlags
	var yes bool
	cmd := &cobra.Command{
		Use:   "cancel [ID]",
		Short: "cancel your own request, or end your own grant early",
		Long: "A pending request is withdrawn. If it has been approved, its grant ends immediately, together with\n" +
			"its sessions and its extensions. The ID of any of them works, except that the ID of a pending\n" +
			"extension withdraws only that extension.\n\n" +
			"Without an ID, you confirm at a prompt, after picking from a list if several are open.",
		Example: `  pim-ssh cancel r-7k2mq
  pim-ssh cancel g-7k2mq --why "finished early"

  # Cancel your only open request or grant
  pim-ssh cancel`,
		Args:              cli.AtMostOneArg("ID", "pim-ssh status"),
		ValidArgsFunction: cli.CompleteIDs(env, ownRequests),
		RunE: env.Connected(func(ctx context.Context, c *cli.Connection, args []string) error {
			if len(args) == 0 {
				return cancelWithoutID(ctx, c, flags, yes)
			}
			return cancelByID(ctx, c, args[0], flags)
		}),
	}

	flags.register(cmd, true)
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt that is shown when you give no ID")
	return cmd
}

// cancelByID cancels the user's request or grant. A user must always be able to give up access, so it goes ahead even
// if the request that the broker returns cannot be verified. That case needs the full ID instead of a prefix.
func cancelByID(ctx context.Context, c *cli.Connection, id string, flags endFlags) error {
	// If the user passed --wait and a grant ID (g-…), assume that the request was granted, whatever the broker says.
	// Otherwise a dishonest broker could claim that the request is still pending. We would then report success without
	// waiting for the hosts to confirm that the grant has ended.
	granted := flags.wait != nil && strings.HasPrefix(id, "g-")

	r, err := c.Find(ctx, id)
	if err == nil && !c.Owns(r) {
		current := ReadRelated(ctx, c, r.Dossier.Stem()).Current(r, c.Clock())
		return cli.Denied(endHint(c, current), "%s belongs to %s; you can cancel only your own requests and grants",
			cli.ShortID(r.ID()), r.Person)
	}
	if err == nil {
		return cancelOwn(ctx, c, r.Dossier.Stem(), granted || r.Grant != nil, flags)
	}

	if u, found := reader.FindUnverified(ctx, c.Client, id, err); found {
		return cancelOwn(ctx, c, u.Stem, true, flags)
	}
	stem, partial := broker.ParseStem(client.BareID(id))
	if partial != nil || broker.KindOf(err) == broker.Unavailable {
		return err
	}
	return cancelOwn(ctx, c, stem, granted, flags)
}

// cancelWithoutID handles pim-ssh cancel without an argument. If the user has one open request or grant, it offers to
// cancel that. If they have several, it asks them to choose.
func cancelWithoutID(ctx context.Context, c *cli.Connection, flags endFlags, yes bool) error {
	open, err := ownRequests(ctx, c)
	if err != nil {
		return err
	}

	own := Related(open).firsts()
	var r client.Request
	switch {
	case len(own) == 0:
		return cli.Missing("pim-ssh status --all", "you have no open request or grant to cancel")
	case len(own) == 1:
		r = own[0]
	case c.MayAsk():
		if r, err = choose(ctx, c, "cancel", own); err != nil {
			return err
		}
	default:
		return cli.Usage("pim-ssh status, then pim-ssh cancel ID", "you have %d open requests and grants", len(own))
	}

	if Related(open).hasExtensionOf(r) {
		c.Term.Warn("this also cancels the extension of %s", currentID(r))
	}
	if err := c.Agree(ctx, term.Card{}, yes, endQuestion(r, false), cli.Invalid("", "nothing was cancelled")); err != nil {
		return err
	}
	return cancelOwn(ctx, c, r.Dossier.Stem(), r.Grant != nil, flags)
}

// cancelOwn withdraws a request, or ends its grant. The request can be approved before the withdrawal reaches the
// brokers, and in that case it ends the new grant.
func cancelOwn(ctx context.Context, c *cli.Connection, stem broker.Stem, granted bool, flags endFlags) error {
	if granted {
		return end(ctx, c, statement.Return, string(stem.Grant()), flags)
	}

	notPending := end(ctx, c, statement.Withdraw, string(stem.Request()), flags)
	if broker.KindOf(notPending) != broker.Conflict {
		return notPending
	}
	if r, err := c.Find(ctx, string(stem.Request())); err == nil && r.Grant == nil && r.State(c.Clock()) != api.Pending {
		return notPending // the request was denied or withdrawn, so there is no grant to end
	}

	err := end(ctx, c, statement.Return, string(stem.Grant()), flags)
	if broker.KindOf(err) == broker.Missing {
		return notPending
	}
	return err
}

// currentID is the short ID of a request, or of its grant once it has one.
func currentID(r client.Request) string {
	if r.Grant != nil {
		return cli.ShortID(r.GrantID())
	}
	return cli.ShortID(r.ID())
}

// endHint returns the command with which this user can end a request or its grant. If they cannot, it suggests pim-ssh
// show.
func endHint(c *cli.Connection, r client.Request) string {
	switch how := HowToEnd(c, r); {
	case how == statement.Revoke && r.Grant == nil:
		return "pim-ssh deny " + currentID(r)
	case how == statement.Revoke:
		return "pim-ssh revoke " + currentID(r)
	case how != "":
		return "pim-ssh cancel " + currentID(r)
	}
	return "pim-ssh show " + currentID(r)
}
