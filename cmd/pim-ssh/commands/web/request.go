package web

import (
	"cmp"
	"context"
	"net/url"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestflow"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// requestPage is one request or grant, with the actions that the user can take.
type requestPage struct {
	requestview.Page
	Shown string // the hashes of the request and policy that the page shows; see shownAs
	Typed url.Values

	Decide      bool
	Cannot      string           // why somebody else's pending request cannot be decided
	Durations   []durationChoice // shorter durations that an approver can choose
	Narrow      bool             // the approver can narrow the request to fewer hosts
	NeedsReason bool
	Code        codeField

	End    statement.How
	Logins []string   // the ssh commands that work on this computer
	Extend *termsForm // nil unless the grant is the user's own, and active
	// Extension lists this request's extensions, and the grants that it extends, if they are pending, scheduled or
	// active.
	Extension []requestview.Summary
	Again     string // the link to repeat this request
	IsAuditor bool
}

// shownAs returns the hashes of the request and the policy, which together determine what the page shows. Forms send
// the value back, so that findShown can detect a change.
func shownAs(c *cli.Connection, r client.Request) string {
	return r.Hash.String() + " " + c.Chain().Ref().Hash.String()
}

func (s *server) readRequest(ctx context.Context, c *cli.Connection, query url.Values) (content, error) {
	r, err := c.Find(ctx, query.Get("id"))
	if u, found := reader.FindUnverified(ctx, c.Client, query.Get("id"), err); found {
		return content{"Unverified grant", "request", requestPage{Page: requestflow.UnverifiedPage(ctx, c, u), Typed: query,
			End: requestflow.HowToEndUnverified(c, u)}}, nil
	}
	if broker.KindOf(err) == broker.Missing {
		return s.readPastRequest(ctx, c, query.Get("id"))
	}
	if err != nil {
		return content{}, err
	}

	role := c.Policy().Roles[r.Role]
	related := requestflow.ReadRelated(ctx, c, r.Dossier.Stem())
	current := related.Current(r, c.Clock())
	p := requestPage{Page: requestflow.Page(ctx, c, r, related), Shown: shownAs(c, r), Typed: query, End: requestflow.HowToEnd(c, current),
		IsAuditor: c.Policy().Auditor(c.Person())}

	hasPendingExtension := false
	for _, other := range related.Open(c.Clock()) {
		hasPendingExtension = hasPendingExtension || other.Grant == nil
		if other.Hash != r.Hash {
			p.Extension = append(p.Extension, requestview.Summarise(c, other))
		}
	}

	switch {
	case c.Owns(r):
		collectCertificate(ctx, c, r)
		p.Logins = requestflow.LoginCommands(ctx, c, r)
		p.Again = againLink(c, current)
		if requestview.StatusOf(current, c.Clock()) == requestview.Active && !hasPendingExtension && !r.IsCommand() {
			p.offerExtension(c, r)
		}
	case r.State(c.Clock()) == api.Pending:
		err := requestflow.CheckMayDecide(c, r)
		if err == nil {
			p.Decide = true
			p.End = "" // the Deny button already ends the request
		} else {
			p.Cannot = err.Error()
		}
		p.Narrow = len(r.Hosts) != 1 && r.Admin == ""
		p.NeedsReason = role.ApproverReason
		p.Code = newCodeField(role, role.Factors.Approve)
		p.Durations = durationChoices(r.Duration-1, query.Get("for"))
	}
	return content{p.Title(), "request", p}, nil
}

func (p *requestPage) offerExtension(c *cli.Connection, r client.Request) {
	p.Extend = new(newTermsForm(c.Policy().Roles[r.Role], url.Values{"why": {cmp.Or(p.Typed.Get("why"), r.Reason)},
		"ticket": {cmp.Or(p.Typed.Get("ticket"), r.Ticket)}, "for": p.Typed["for"]}))
}

// againLink returns a link for requesting the same access as r again: the request form, filled in with r's values. It
// returns "" if r is for a command, or still pending, scheduled or active, or if the user is no longer eligible.
func againLink(c *cli.Connection, r client.Request) string {
	if r.IsCommand() || requestview.IsOpen(r, c.Clock()) || !c.Policy().Eligible(c.Person(), r.Role) {
		return ""
	}
	return "ask?" + url.Values{"role": {string(r.Role)}, "hosts": {cmp.Or(cli.List(r.Hosts), cli.Labels(r.Labels))},
		"for": {r.Duration.Text()}, "why": {r.Reason}, "ticket": {r.Ticket}}.Encode()
}

// findShown returns the request that a form refers to. It fails if the request or policy changed after the page was
// loaded.
func findShown(ctx context.Context, c *cli.Connection, fields url.Values) (client.Request, error) {
	if err := c.WithSignIn(ctx, c.CheckCanSign); err != nil {
		return client.Request{}, err
	}
	r, err := c.Find(ctx, fields.Get("id"))
	if err == nil && fields.Get("shown") != shownAs(c, r) {
		err = broker.Refusef(broker.Conflict, "",
			"nothing was signed: the request or the policy changed after the page was loaded; review the request again")
	}
	return r, err
}

func decide(ctx context.Context, c *cli.Connection, fields url.Values, consent cli.Consent) (link, error) {
	r, err := findShown(ctx, c, fields)
	if err != nil {
		return link{}, err
	}

	choice := requestflow.DecisionInput{Verdict: statement.Verdict(fields.Get("verdict")), Reason: fields.Get("why")}
	switch choice.Verdict {
	case statement.Approve:
		choice.Duration = strings.TrimSpace(fields.Get("for"))
		choice.Code = fields.Get("totp")
		choice.Hosts = hostWords(fields)
	case statement.Deny:
	default:
		return link{}, cli.Usage("", "choose Approve or Deny")
	}

	if err := requestflow.Decide(ctx, c, r, choice, withReason(consent, choice.Reason)); err != nil {
		return link{}, err
	}

	next := link{"Back to Inbox", "inbox"}
	r, err = c.Find(ctx, string(r.ID()))
	if err != nil || r.State(c.Clock()) == api.Pending {
		return next, stillPending("Decision submitted")
	}
	return next, nil
}

// hostWords returns the host names or labels that the user chose in a form. They come from checkboxes, or from a text
// field in which commas or spaces separate them.
func hostWords(fields url.Values) []string {
	return strings.Fields(strings.ReplaceAll(strings.Join(fields["hosts"], " "), ",", " "))
}

func end(ctx context.Context, c *cli.Connection, fields url.Values, consent cli.Consent) (link, error) {
	r, err := findShown(ctx, c, fields)
	next := link{"View it", "request?id=" + url.QueryEscape(fields.Get("id"))}
	how := statement.How(fields.Get("how"))
	why := fields.Get("why")
	if u, found := reader.FindUnverified(ctx, c.Client, fields.Get("id"), err); found {
		return next, requestflow.EndUnverified(ctx, c, u, how, why, withReason(consent, why))
	}
	if err != nil {
		return link{}, err
	}

	r = requestflow.ReadRelated(ctx, c, r.Dossier.Stem()).Current(r, c.Clock())
	if how == "" || how != requestflow.HowToEnd(c, r) {
		return link{}, broker.Refusef(broker.Conflict, "", "you cannot %.10s %s: it is %s", how, r.ID(),
			requestview.StateText(c, r))
	}
	return next, requestflow.End(ctx, c, r, how, why, withReason(consent, why))
}

func isDenial(fields url.Values) bool {
	return statement.Verdict(fields.Get("verdict")) == statement.Deny
}

// endsOwnAccess reports whether the form cancels the user's own request or grant. It is enough to check that the action
// is "withdraw" or "return", because the form's handler refuses those actions on another user's request.
func endsOwnAccess(fields url.Values) bool {
	how := statement.How(fields.Get("how"))
	return how == statement.Withdraw || how == statement.Return
}
