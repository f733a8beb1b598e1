package requestflow

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/api/auditquery"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/term"
)

// PastRequests is the user's own requests that have ended, newest first.
type PastRequests struct {
	Requests []client.Request
	Notes    []string // why the list may be incomplete

	whyRevoked map[broker.RequestID]string
}

// ReadPast fetches the user's past requests, and verifies each in the same way as a current request. It cannot verify
// that the list is complete.
func ReadPast(ctx context.Context, c *cli.Connection) (PastRequests, error) {
	shown, err := c.Read(ctx, func(brokers *api.Client, ctx context.Context) (summary.PastRequests, error) {
		return auditquery.PastRequests(ctx, brokers)
	})
	p := PastRequests{whyRevoked: map[broker.RequestID]string{}}
	failures := []error(nil)
	for _, one := range shown.Requests {
		r, err := c.VerifyViewContext(ctx, api.RequestView{ID: one.Dossier.Stem().Request(), State: one.State, Dossier: one.Dossier})
		if err == nil && one.State == api.Approved && (r.Grant == nil || r.Grant.From != one.From) {
			err = fmt.Errorf("the signed messages of %s do not prove the grant that the brokers logged", cli.ShortID(r.ID()))
		}
		if err != nil {
			failures = append(failures, err)
		} else if c.Owns(r) && !requestview.IsOpen(r, c.Clock()) {
			p.whyRevoked[r.ID()] = one.EndedWhy
			r.GrantView.EndedBy = one.EndedBy
			p.Requests = append(p.Requests, r)
		}
	}

	if len(failures) > 0 {
		p.Notes = append(p.Notes, fmt.Sprintf("left out %s that could not be verified: %v", text.Count(len(failures), "request"), failures[0]))
	}
	if shown.More {
		p.Notes = append(p.Notes, "older requests are not shown; an auditor can find them in the audit log")
	}
	return p, err
}

// Find returns the request that matches a prefix of a request or grant ID, if exactly one does.
func (p PastRequests) Find(id string) (client.Request, bool) {
	found := lists.Keep(p.Requests, func(r client.Request) bool {
		return strings.HasPrefix(string(r.Dossier.Stem()), client.BareID(id))
	})
	if len(found) != 1 {
		return client.Request{}, false
	}
	return found[0], true
}

// Page returns the web page of a past request. It has no activity, because brokers no longer provide that.
func (p PastRequests) Page(ctx context.Context, c *cli.Connection, r client.Request) requestview.Page {
	confirmation := requestview.ConfirmationOf(ctx, c, r, reader.NewReports(c.Client).Of(r))
	card := confirmation.AddTo(requestview.CardWithReason(ctx, c, r, p.whyRevoked[r.ID()]))
	return requestview.NewPage(requestview.Summarise(c, r), card, confirmation)
}

// With returns the past requests together with held, the user's current and recent requests (see OwnRecent). The result is
// sorted newest first, and has no duplicates.
func (p PastRequests) With(held []client.Request) []client.Request {
	all := slices.Concat(held, p.Requests)
	slices.SortStableFunc(all, func(a, b client.Request) int {
		return cmp.Or(cmp.Compare(b.Created, a.Created), cmp.Compare(a.ID(), b.ID()))
	})
	return slices.CompactFunc(all, func(a, b client.Request) bool { return a.Hash == b.Hash })
}

// HistoryEntry is one of the user's own requests. If its grant ended early and some host has not confirmed that yet,
// the summary's Status is Unconfirmed.
type HistoryEntry struct {
	requestview.Summary
	Request client.Request
}

// History returns the user's past and current requests, newest first.
func (p PastRequests) History(ctx context.Context, c *cli.Connection) (all []HistoryEntry, _ error) {
	held, _, err := OwnRecent(ctx, c)
	if err != nil {
		return nil, err
	}
	ends, err := unconfirmedEnds(ctx, c, reader.NewReports(c.Client), held)
	if err != nil {
		c.Term.Warn("%s", err)
	}

	for _, r := range p.With(held) {
		e := HistoryEntry{requestview.Summarise(c, r), r}
		if i := slices.IndexFunc(ends, func(end api.EarlyEnd) bool { return string(end.Grant) == e.ID }); i >= 0 {
			e.Status = requestview.Unconfirmed
			e.Unusual = append(e.Unusual, requestview.UnconfirmedText(c, ends[i]))
		}
		all = append(all, e)
	}
	return all, nil
}

// ListHistory prints the user's past and current requests, for pim-ssh status --history.
func ListHistory(ctx context.Context, c *cli.Connection) error {
	past, err := ReadPast(ctx, c)
	if err != nil {
		return err
	}
	all, err := past.History(ctx, c)
	if err != nil {
		return err
	}
	c.Term.WarnEach(past.Notes)

	table := term.Table{Header: []string{"ID", "REQUESTED", "ROLE", "HOSTS", "STATE", "WHY", "ANSWERS"}}
	for _, e := range all {
		if !c.JSON() {
			table.Rows = append(table.Rows, historyRow(c, e.Request, e.Summary))
		} else if err := c.Term.JSON(newRequestJSON(e.Request, c.Clock())); err != nil {
			return err
		}
	}

	if len(table.Rows) > 0 {
		c.Term.PrintTable(table)
	} else if !c.JSON() && len(past.Notes) == 0 {
		c.Term.Info("you have made no requests in the last %s", requestview.DurationWords(summary.EarlierPeriod))
	}
	return nil
}

func historyRow(c *cli.Connection, r client.Request, s requestview.Summary) []term.Cell {
	var answers []string
	for _, d := range s.Answers {
		answer := string(d.Person) + " " + requestview.VerdictText(d.Verdict)
		if d.Reason != "" {
			answer += ": " + d.Reason
		}
		answers = append(answers, answer)
	}
	return []term.Cell{{Text: CurrentID(r)}, c.TimeCell(r.Created, r.Created.String()), roleCell(r), {Text: cli.Scope(s.Hosts, r.Labels)},
		{Text: s.Status.Label(), Tone: s.Status.Tone()}, {Text: listedReason(r)}, {Text: strings.Join(answers, "; ")}}
}
