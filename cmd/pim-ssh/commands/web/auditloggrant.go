package web

import (
	"cmp"
	"context"
	"net/url"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/layout"
	"pim-ssh/cmd/pim-ssh/term"
)

const (
	eventsPerPage = 500
	maxAnchored   = 20 // the most recordings that a grant's page links to
)

type recordedGrantPage struct {
	auditLogRow
	Shown      auditlog.PageVerdict
	Facts      []term.Field
	Unverified string // why the request and its approvals failed verification, or ""
	Anchored   []anchored
	Timeline   []summary.Event
	Pager      layout.Pager
}

// anchored is a session recording whose hash a host has reported to the audit log.
type anchored struct {
	ID      statement.RecordingID
	At      statement.Time
	Host    statement.HostName
	Account statement.Account
	Service string
}

// openAccess opens the audit log, and selects the events of the grant or break-glass session whose ID is in the URL's
// "id" parameter.
func openAccess(ctx context.Context, c *cli.Connection, query url.Values) (*reader.Selection, error) {
	s := &reader.Selection{ID: query.Get("id")}
	if s.ID == "" {
		return nil, cli.Missing("", "the URL does not specify a grant")
	}
	return s, auditlog.OpenWith(ctx, c, s)
}

func readRecordedGrant(ctx context.Context, c *cli.Connection, query url.Values) (content, error) {
	s, err := openAccess(ctx, c, query)
	if err != nil {
		return content{}, err
	}
	answer, err := auditlog.ListGrants(ctx, c.Term, s, "")
	if err != nil {
		return content{}, err
	}

	found := answer.Grants[len(answer.Grants)-1]
	p := recordedGrantPage{auditLogRow: newAuditLogRow(found), Shown: auditlog.NewPageVerdict(s, found.Verdict, maxReasons)}

	var dossier broker.Dossier
	skip := layout.SkipOf(query)
	all := 0
	err = s.Each(func(e event.Event, row summary.Event) error {
		if _, isOwn := slices.BinarySearch(p.Events, row.Index); !isOwn {
			return nil
		}
		switch e := e.(type) {
		case *event.RequestFiled:
			dossier.Request = e.Proof
		case *event.DecisionFiled:
			dossier.Decisions = append(dossier.Decisions, e.Proof)
		case *event.HostReported:
			if r := row.Report(); r.Anchor != nil {
				p.addAnchor(r)
				return nil
			}
		}
		all++
		if all > skip && len(p.Timeline) < eventsPerPage {
			row.What = summary.ShownWhat(row)
			p.Timeline = append(p.Timeline, row)
		}
		return nil
	})

	p.Pager = layout.NewPager("record-grant", url.Values{"id": {p.ID}}, skip, len(p.Timeline), eventsPerPage, all)
	p.Facts = p.facts(p.approvals(ctx, c, dossier))
	title := "Grant "
	if p.Kind != summary.ByGrant {
		title = "Session "
	}
	return content{title + p.Short, "record-grant", p}, err
}

func (p *recordedGrantPage) addAnchor(r statement.Report) {
	if len(p.Anchored) < maxAnchored && !slices.ContainsFunc(p.Anchored, func(a anchored) bool { return a.ID == r.Anchor.ID }) {
		p.Anchored = append(p.Anchored, anchored{r.Anchor.ID, r.At, r.Host, r.Account, r.Service})
	}
}

// approvals returns the fields that show who approved a grant, after verifying the signatures of its request and
// approvals. If verification fails, it puts the reason in p.Unverified, and shows only what the brokers report.
func (p *recordedGrantPage) approvals(ctx context.Context, c *cli.Connection, d broker.Dossier) (fields []term.Field) {
	if p.Kind != summary.ByGrant {
		return nil
	}

	if p.State == string(broker.PhaseReturned) || p.State == string(broker.PhaseRevoked) {
		// Tell VerifyDossierContext when the grant was ended. It then checks the grant against the policy that applied
		// at that time, instead of the current policy.
		d.Ended = &broker.Ended{How: broker.EndedByRevoke, At: p.EndedAt}
	}
	r, err := c.VerifyDossierContext(ctx, d)
	switch {
	case err != nil:
		p.Unverified = err.Error()
	case r.Grant == nil:
		p.Unverified = "they do not prove a valid grant"
	case string(r.Grant.ID) != p.ID || r.Grant.Person != p.Person || r.Grant.Role != p.Role:
		p.Unverified = "they belong to a different grant"
	}
	if p.Unverified != "" {
		return []term.Field{{Label: "brokers", Unverified: true,
			Lines: []string{"report that it was approved by " + cmp.Or(p.ApprovedBy, "nobody")}}}
	}

	for _, d := range r.Decisions {
		if d.Counts && d.Verdict == statement.Approve {
			fields = append(fields, term.NewField("approved", string(d.Person)+", "+d.Created.String(),
				"signature verified: "+d.Signer.Key.Label()), term.Field{Lines: cli.NonEmpty(d.Reason), Quoted: true})
		}
	}
	if len(fields) == 0 {
		return []term.Field{term.NewField("approved", "no approval was required by the policy")}
	}
	return fields
}

func (p *recordedGrantPage) facts(approvals []term.Field) []term.Field {
	window := p.From.String()
	if p.Until != 0 {
		window += " to " + p.Until.String()
	}
	ended := *p.Access
	ended.EndedWhy = "" // Clear the reason in this copy, so that Ending() leaves it out. The reason gets its own quoted field below.

	return slices.Concat([]term.Field{
		{Label: "labels", Lines: cli.NonEmpty(cli.Labels(p.Labels))},
		{Label: "as", Lines: cli.NonEmpty(p.As)},
		term.NewField("window", window),
		{Label: "ticket", Lines: cli.NonEmpty(p.Ticket), Quoted: true},
	}, approvals, []term.Field{
		{Label: "MFA", Lines: p.MFALines()},
		term.NewField("state", cli.PlainStateOf(ended.Ending(), p.Command)),
		{Lines: cli.NonEmpty(p.EndedWhy), Quoted: true},
		{Label: "reviewed", Lines: cli.NonEmpty(string(p.ReviewedBy))},
		{Lines: cli.NonEmpty(p.Review), Quoted: true},
	})
}
