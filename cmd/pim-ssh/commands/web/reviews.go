package web

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/layout"
	"pim-ssh/cmd/pim-ssh/requestflow"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
)

func notReviewer(c *cli.Connection) string {
	if doc := c.Policy(); approves(c) || doc.Auditor(c.Person()) || doc.Operator(c.Person()) {
		return ""
	}
	return "Only approvers, operators and auditors can view reviews." + requestAdvice(c, statement.Auditor, statement.Operator)
}

func readReviews(ctx context.Context, c *cli.Connection, query url.Values) (content, error) {
	items, err := requestflow.ReviewItems(ctx, c)
	if err != nil && len(items) > 0 { // show the items that could be listed
		c.Term.Warn("cannot list all reviews: %s", err)
		err = nil
	}
	list := layout.NewList("reviews", query, items, func(item requestflow.InboxItem) string { return fmt.Sprint(item.Key, item.Row) })
	return content{layout.Counted("Reviews", len(items)), "reviews", list}, err
}

// reviewed is an item that the user is asked to review: a grant, a break-glass session or a console session.
type reviewed struct {
	card  term.Card
	shown string // a hash of the session's host reports, to detect a change between showing and signing; "" for a grant
	sign  func(why string) error
}

// findReviewed looks up an item to review by its full grant ID, or by its hostview.BreakglassSession.Key.
func findReviewed(ctx context.Context, c *cli.Connection, id string) (reviewed, error) {
	if stem, err := broker.ParseStem(client.BareID(id)); err == nil {
		card, err := requestflow.ReviewCard(ctx, c, stem)
		return reviewed{card, "", func(why string) error { return requestflow.SignReview(ctx, c, stem, why) }}, err
	}
	breakglass, _, err := hostview.BreakglassSessions(ctx, c)
	if err != nil {
		return reviewed{}, err
	}
	for _, e := range breakglass {
		if e.Key() == id {
			return reviewed{e.Card(c.Env), e.ReportsHash().String(), func(why string) error { return e.Review(ctx, c, why) }}, nil
		}
	}
	return reviewed{}, cli.Missing("", "this is not waiting for your review; another reviewer may have closed it")
}

type reviewPage struct {
	// Grant holds the full details of the grant under review. It is nil for a break-glass session, or if the grant
	// cannot be fetched. The page then shows the Card field instead.
	Grant *requestview.Page
	Card  term.Card
	Shown string
	Typed url.Values

	LeftBehind []hostview.Activity
}

func readReview(ctx context.Context, c *cli.Connection, query url.Values) (content, error) {
	found, err := findReviewed(ctx, c, query.Get("id"))
	if err != nil {
		return content{}, err
	}

	p := reviewPage{Card: found.card, Shown: found.shown, Typed: query}
	if found.shown == "" {
		reports := reader.NewReports(c.Client).OfID(broker.Stem(client.BareID(query.Get("id"))).Grant())
		// If the request cannot be fetched, leave p.Grant nil, so that the page shows p.Card instead.
		if r, err := c.Find(ctx, query.Get("id")); err == nil {
			p.Grant = new(requestflow.Page(ctx, c, r, requestflow.ReadRelated(ctx, c, r.Dossier.Stem())))
			reports = reports.Of(r)
		}
		p.LeftBehind = lists.Keep(hostview.ListActivity(hostview.ReadActivity(ctx, c, reports)), func(a hostview.Activity) bool {
			return a.What == statement.ResidueFound && !a.Cleared
		})
	}
	return content{"Review", "review", p}, nil
}

func review(ctx context.Context, c *cli.Connection, fields url.Values, consent cli.Consent) (link, error) {
	why := strings.TrimSpace(fields.Get("why"))
	if why == "" {
		return link{}, cli.Usage("", "describe what you found; it is saved in the audit log")
	}

	found, err := findReviewed(ctx, c, fields.Get("id"))
	if err != nil {
		return link{}, err
	}
	if fields.Get("shown") != found.shown {
		return link{}, broker.Refusef(broker.Conflict, "", "nothing was signed: the sessions under review changed "+
			"after the page was loaded; review them again")
	}

	if err := withReason(consent, why)(ctx, found.card, "close this review?"); err != nil {
		return link{}, err
	}
	return link{"Back to Reviews", "reviews"}, found.sign(why)
}
