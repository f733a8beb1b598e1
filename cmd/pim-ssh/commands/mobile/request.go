package mobile

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/layout"
	"pim-ssh/cmd/pim-ssh/requestflow"
	"pim-ssh/cmd/pim-ssh/requestview"
	"pim-ssh/cmd/pim-ssh/requestview/earlier"
)

// requestView is the page of one request, with its outcome, its card and the user's possible actions.
type requestView struct {
	requestview.Page
	Request broker.RequestID
	Late    bool
	Outcome outcome
	offer

	NeedsReason, NeedsCode bool // an approval must include a reason or a TOTP code
}

// offer lists the actions that the user's passkey can take on a request now.
type offer struct {
	Approve, Deny, Revoke bool

	WhyNot  string // why the passkey cannot approve a pending request
	Command string // the command that approves the request without a passkey
}

// outcome is the message about a request's result. Text is "" if there is no result yet.
type outcome struct {
	Text  string
	Style string // good, warn or bad, as in the style sheet; "" is neutral
}

func showRequest(r *http.Request, c *cli.Connection) (layout.Page, error) {
	request, err := c.Find(r.Context(), r.PathValue("id"))
	if u, found := reader.FindUnverified(r.Context(), c.Client, r.PathValue("id"), err); found {
		return showUnverified(r, c, u)
	}
	if err != nil {
		return layout.Page{}, err
	}

	if request.Grant != nil && request.Grant.Ended != nil {
		// Fetch the grant too, because the brokers' answer for a request does not say who ended its grant.
		if grant, err := c.Grant(r.Context(), string(request.GrantID())); err == nil {
			request.GrantView = grant.GrantView
		}
	}

	role := c.Policy().Roles[request.Role]
	reports := reader.NewReports(c.Client)
	confirmation := requestview.ConfirmationOf(r.Context(), c, request, reports.Of(request))
	card := confirmation.AddTo(requestview.Card(r.Context(), c, request))
	related := requestflow.ReadRelated(r.Context(), c, request.Dossier.Stem())
	v := requestView{Page: requestview.NewPage(requestview.Summarise(c, request), card, confirmation),
		Request: request.ID(), Outcome: outcomeOf(c, request), offer: offerFor(c, related.Current(request, c.Clock())),
		NeedsReason: role.ApproverReason, NeedsCode: role.Factors.Approve == policy.TOTP}
	v.Unusual = append(v.Unusual, related.Continues(c, request.Dossier.Stem())...)
	if v.Status == requestview.Unconfirmed {
		v.Outcome.Style = "warn"
	}
	if v.Deny {
		v.Earlier = earlier.NewHistory(reports.ReadEarlier(r.Context(), request))
	}
	return v.render(r)
}

func showUnverified(r *http.Request, c *cli.Connection, u reader.UnverifiedGrant) (layout.Page, error) {
	confirmation := requestview.ConfirmationOfUnverified(r.Context(), c, u, reader.NewReports(c.Client).OfUnverified(u))
	page := requestview.NewPage(requestview.SummariseUnverified(u), confirmation.AddTo(requestview.UnverifiedCard(c, u)), confirmation)
	return requestView{Page: page, Request: u.Stem.Request(), offer: offerForUnverified(c, u)}.render(r)
}

func (v requestView) render(r *http.Request) (layout.Page, error) {
	v.Late = r.URL.Query().Has("late")
	body, err := layout.Render(views, "request", v)
	return layout.Page{Title: v.Title(), HasHeading: true, Body: body}, err
}

func offerForUnverified(c *cli.Connection, u reader.UnverifiedGrant) offer {
	return offer{Revoke: requestflow.HowToEndUnverified(c, u) == statement.Revoke}
}

func offerFor(c *cli.Connection, r client.Request) offer {
	now := c.Clock()
	if r.State(now) != api.Pending {
		return offer{Revoke: requestflow.HowToEnd(c, r) == statement.Revoke}
	}
	if err := requestflow.CheckMayDecide(c, r); err != nil {
		return offer{Deny: requestflow.CheckMayDeny(c, r) == nil, WhyNot: err.Error()}
	}
	if slices.Contains(deciders(c, r, statement.Approve), you) {
		return offer{Deny: true}
	}
	if err := r.CheckPasskeyApproval(now); err != nil {
		return offer{Deny: true, WhyNot: err.Error(), Command: "pim-ssh approve " + cli.ShortID(r.ID())}
	}
	return offer{Approve: true, Deny: true}
}

// The word "you" replaces the logged-in user's name in messages, as in "Denied by you".
const you = "you"

// deciders returns the names of the users who made a valid decision with this verdict.
func deciders(c *cli.Connection, r client.Request, verdict statement.Verdict) (names []string) {
	for _, d := range requestview.Answers(r, c.Clock()) {
		if d.Verdict == verdict {
			names = append(names, nameOf(c, d.Person))
		}
	}
	return names
}

func nameOf(c *cli.Connection, person statement.Person) string {
	switch person {
	case c.Person():
		return you
	case you: // quote the name of another user who is really called "you", to avoid confusion
		return `"you"`
	}
	return string(person)
}

func outcomeOf(c *cli.Connection, r client.Request) outcome {
	now := c.Clock()
	approvers := deciders(c, r, statement.Approve)
	switch r.State(now) {
	case api.Pending:
		if !slices.Contains(approvers, you) {
			return outcome{}
		}
		if len(r.Needs) == 0 {
			return outcome{"You approved this request. The brokers have not issued the grant yet.", ""}
		}
		return outcome{"You approved this request. It is still waiting for " + requestview.NeedsText(r.Needs) + ".", ""}
	case api.Denied:
		return outcome{"Denied by " + strings.Join(deciders(c, r, statement.Deny), ", ") + ".", "bad"}
	case api.Approved:
		return grantOutcome(c, r, approvers)
	}
	return outcome{r.Refusal(now).Error() + ".", ""}
}

func grantOutcome(c *cli.Connection, r client.Request, approvers []string) outcome {
	now := c.Clock()
	approved := "Granted without approval."
	if approvers != nil {
		approved = "Approved by " + strings.Join(approvers, ", ") + "."
	}

	g := r.Grant
	by := r.GrantView.EndedBy
	switch {
	case g.Ended != nil && g.Ended.How == broker.EndedByRevoke && by != "":
		return outcome{"Revoked by " + nameOf(c, by) + cli.Unverified + ".", "bad"}
	case g.Phase(now) == broker.PhaseActive:
		return outcome{fmt.Sprintf("%s %s has access until %s.", approved, r.Person, cli.Time(g.Until, now)), "good"}
	case g.Phase(now) == broker.PhaseWaiting:
		return outcome{fmt.Sprintf("%s Access starts at %s.", approved, cli.Time(g.From, now)), "good"}
	}
	return outcome{approved + " The grant has ended.", ""}
}
