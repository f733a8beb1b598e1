package requestflow

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"pim-ssh/broker/api"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// SummaryList is a list of requests or grants for a web page.
type SummaryList struct {
	Summaries []requestview.Summary // oldest first, so that a new item does not move the others
	Skipped   int                   // number of items that failed verification
}

func (l SummaryList) sorted() SummaryList {
	slices.SortFunc(l.Summaries, func(a, b requestview.Summary) int {
		return cmp.Or(cmp.Compare(a.Created, b.Created), cmp.Compare(a.ID, b.ID))
	})
	return l
}

// DecidableSummaries lists the requests that the user can decide now.
func DecidableSummaries(ctx context.Context, c *cli.Connection) (SummaryList, error) {
	waiting, skipped, err := Decidable(ctx, c)
	return Inbox{requests: waiting, skipped: skipped}.Requests(c), err
}

// Decidable returns the requests that the user can decide now, and how many failed verification.
func Decidable(ctx context.Context, c *cli.Connection) (waiting []client.Request, skipped int, err error) {
	views, err := c.Read(ctx, (*api.Client).Inbox)
	if err != nil {
		return nil, 0, err
	}
	waiting = verifiedRequests(ctx, c, views)
	skipped = len(views) - len(waiting)
	return slices.DeleteFunc(waiting, func(r client.Request) bool { return CheckMayDecide(c, r) != nil }), skipped, nil
}

// OpenGrants lists the active and scheduled grants that the user may see, including their own.
func OpenGrants(ctx context.Context, c *cli.Connection) (SummaryList, error) {
	open, err := readOpenGrants(ctx, c, func(api.GrantView) bool { return true })
	l := SummaryList{Skipped: open.skipped}
	for _, r := range open.verified {
		l.Summaries = append(l.Summaries, requestview.Summarise(c, r))
	}
	for _, u := range open.unverified {
		l.Summaries = append(l.Summaries, requestview.SummariseUnverified(u))
	}
	return l.sorted(), err
}

// openGrants is a list of active and scheduled grants, newest first.
type openGrants struct {
	verified   []client.Request
	unverified []reader.UnverifiedGrant
	skipped    int // number of grants that failed verification
}

func readOpenGrants(ctx context.Context, c *cli.Connection, wanted func(api.GrantView) bool) (open openGrants, _ error) {
	views, err := c.UnverifiedGrants(ctx)
	for _, view := range views {
		if !wanted(view) {
			continue
		}
		r, err := c.VerifyGrantView(ctx, view)
		switch u, isUnverified := reader.AsUnverified(view, err); {
		case isUnverified && u.IsOpen():
			open.unverified = append(open.unverified, u)
		case isUnverified:
		case err != nil:
			c.Term.Warn("not shown: %s", err)
			open.skipped++
		case requestview.IsOpen(r, c.Clock()):
			open.verified = append(open.verified, r)
		}
	}
	return open, err
}

// OwnRecent returns the user's open and recently ended requests, and how many failed verification. For older requests, see
// ReadPast.
func OwnRecent(ctx context.Context, c *cli.Connection) (own Related, skipped int, err error) {
	views, err := c.Read(ctx, (*api.Client).AllOwnRequests)
	views = slices.DeleteFunc(views, func(view api.RequestView) bool { return !c.MayOwn(view.Person) })
	verified := verifiedRequests(ctx, c, views)
	return Related(verified).where(c.Owns), len(views) - len(verified), err
}

// verifiedRequests returns the requests that pass verification, and warns about the others.
func verifiedRequests(ctx context.Context, c *cli.Connection, views []api.RequestView) []client.Request {
	var all []client.Request
	for _, view := range views {
		r, err := c.VerifyViewContext(ctx, view)
		switch {
		case err == nil:
			all = append(all, r)
		case errors.Is(err, idtoken.ErrNoKey) && view.State == api.Approved:
			id := cli.ShortID(view.Dossier.Stem().Grant())
			c.Term.Warn("%s (%s for %s) is unverified, because the identity provider's signing key is not available; "+
				"see: pim-ssh show %s", id, view.Role, view.Person, id)
		default:
			c.Term.Warn("skipped a request: %s", err)
		}
	}
	return all
}

// AllVisible returns the verified requests that the user may see.
func AllVisible(ctx context.Context, c *cli.Connection) ([]client.Request, error) {
	views, err := c.Read(ctx, (*api.Client).AllRequests)
	return verifiedRequests(ctx, c, views), err
}

// OwnOpen returns the user's requests that are pending, scheduled or active.
func OwnOpen(ctx context.Context, c *cli.Connection) ([]client.Request, error) {
	found, _, err := OwnRecent(ctx, c)
	return found.Open(c.Clock()), err
}
