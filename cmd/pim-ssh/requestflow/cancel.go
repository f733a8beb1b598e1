package requestflow

import (
	"context"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// CancelByID cancels the user's request or grant. A user must always be able to give up access, so it goes ahead even
// if the request that the broker returns cannot be verified. That case needs the full ID instead of a prefix.
func CancelByID(ctx context.Context, c *cli.Connection, id string, flags EndFlags) error {
	granted := flags.mustBeGrant(id)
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

// CancelWithoutID handles pim-ssh cancel without an argument. If the user has one open request or grant, it offers to
// cancel that. If they have several, it asks them to choose.
func CancelWithoutID(ctx context.Context, c *cli.Connection, flags EndFlags, yes bool) error {
	open, err := OwnOpen(ctx, c)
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
		if r, err = ChooseRequest(ctx, c, "cancel", own); err != nil {
			return err
		}
	default:
		return cli.Usage("pim-ssh status, then pim-ssh cancel ID", "you have %d open requests and grants", len(own))
	}

	if Related(open).hasExtensionOf(r) {
		c.Term.Warn("this also cancels the extension of %s", CurrentID(r))
	}
	if err := c.Agree(ctx, term.Card{}, yes, endQuestion(r, false), cli.Invalid("", "nothing was cancelled")); err != nil {
		return err
	}
	return cancelOwn(ctx, c, r.Dossier.Stem(), r.Grant != nil, flags)
}

// cancelOwn withdraws a request, or ends its grant. The request can be approved before the withdrawal reaches the
// brokers, and in that case it ends the new grant.
func cancelOwn(ctx context.Context, c *cli.Connection, stem broker.Stem, granted bool, flags EndFlags) error {
	if granted {
		return EndByID(ctx, c, statement.Return, string(stem.Grant()), flags)
	}

	notPending := EndByID(ctx, c, statement.Withdraw, string(stem.Request()), flags)
	if broker.KindOf(notPending) != broker.Conflict {
		return notPending
	}
	if r, err := c.Find(ctx, string(stem.Request())); err == nil && r.Grant == nil && r.State(c.Clock()) != api.Pending {
		return notPending // the request was denied or withdrawn, so there is no grant to end
	}

	err := EndByID(ctx, c, statement.Return, string(stem.Grant()), flags)
	if broker.KindOf(err) == broker.Missing {
		return notPending
	}
	return err
}

// CurrentID is the short ID of a request, or of its grant once it has one.
func CurrentID(r client.Request) string {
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
		return "pim-ssh deny " + CurrentID(r)
	case how == statement.Revoke:
		return "pim-ssh revoke " + CurrentID(r)
	case how != "":
		return "pim-ssh cancel " + CurrentID(r)
	}
	return "pim-ssh show " + CurrentID(r)
}
