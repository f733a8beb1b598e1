package web

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"

	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requests"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// approves reports whether the person decides about any role.
func approves(c *cli.Connection) bool {
	for role := range c.Policy().Roles {
		if requests.Approves(c.Policy(), c.Person(), role) {
			return true
		}
	}
	return false
}

func notApprover(c *cli.Connection) string {
	if approves(c) || c.Policy().Steward(c.Person()) {
		return ""
	}
	return "You are not an approver for any role, so you have no inbox. Your own requests are on the Access tab."
}

// requestRow is a request or a grant in a list.
type requestRow struct {
	ID, Short             string
	Who, Role, Hosts, Why string
	For, When             string
	Notes                 []string // ours, so they stand apart from Why
	End                   statement.How
}

func newRequestRow(r client.Request) requestRow {
	id, hosts := string(r.ID()), r.Hosts
	if r.Grant != nil {
		id, hosts = string(r.GrantID()), r.Grant.Hosts
	}
	return requestRow{ID: id, Short: cli.ShortID(id), Who: string(r.Person), Role: string(r.Role), Why: r.Reason,
		Hosts: summary.Some(summary.Where(hosts, r.Labels), ", "), For: cli.Duration(r.Duration),
		Notes: cli.NonEmpty(requestview.ProvidersWordText(r.SignedIn))}
}

// span writes a time span by the minute, so that a list does not change each second.
func span(d statement.Seconds) string {
	if d < 60 {
		return "<1m"
	}
	return cli.RoughDuration(d - d%60)
}

// counted is a title with the number of things under it.
func counted(title string, n int) string {
	if n == 0 {
		return title
	}
	return fmt.Sprintf("%s (%d)", title, n)
}

func readInbox(ctx context.Context, c *cli.Connection, _ url.Values) (content, error) {
	requests.WarnOfEndedSignIn(c)
	waiting, whole, err := requests.Decidable(ctx, c)
	if err != nil {
		return content{}, err
	}
	inbox := struct {
		Requests []requestRow
		Stewards []requests.Item
		Whole    bool
	}{Stewards: requests.StewardItems(ctx, c), Whole: whole}
	now := c.Clock()
	slices.SortStableFunc(waiting, func(a, b client.Request) int { return cmp.Compare(a.Created, b.Created) }) // new ones move no other
	for _, r := range waiting {
		row := newRequestRow(r)
		row.When = span(now.Sub(r.Created)) + " ago"
		row.Notes = requestview.Notes(r, now, span)
		inbox.Requests = append(inbox.Requests, row)
	}
	return content{counted("Inbox", len(waiting)+len(inbox.Stewards)), "inbox", inbox}, nil
}
