package requests

import (
	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/audit/reader"
	"pim-ssh/broker/audit/verdict"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/hosts"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// requestJSON is a request as -o json prints it, from verified bytes.
type requestJSON struct {
	ID        broker.RequestID     `json:"id"`
	Role      statement.RoleName   `json:"role"`
	Scope     []statement.HostName `json:"scope"`
	Person    statement.Person     `json:"person"`
	State     api.State            `json:"state"`
	Reason    string               `json:"reason"`
	Ticket    string               `json:"ticket"`
	Duration  statement.Seconds    `json:"duration"`
	FiledAt   statement.Time       `json:"filed_at"`
	ExpiresAt statement.Time       `json:"expires_at"`
	Needs     []broker.Need        `json:"needs"`
	Decisions []signedDecisionJSON `json:"decisions"`
	Grant     *broker.GrantID      `json:"grant"` // null until approved

	Labels  map[string]string           `json:"labels,omitempty"`     // in place of a scope
	Admin   statement.Admin             `json:"admin,omitzero"`       // of an admin role, which has no scope
	At      statement.Time              `json:"at,omitzero"`          // it starts then; none: at once
	Extends broker.GrantID              `json:"extends,omitzero"`     // whose sessions go on under its grant
	Factor  policy.FactorKind           `json:"factor,omitzero"`      // what its signature shows beside the key
	Brokers *requestview.UnverifiedJSON `json:"brokers_say,omitzero"` // with show: what only they know, and nobody else can check

	Earlier *reader.Earlier `json:"earlier,omitzero"` // with show, for those who may decide it

	Asker *requestview.RequesterJSON `json:"asker,omitzero"` // where the policy has issuers
	// the names in decisions whose tokens cannot be verified here; those are not among Decisions
	Unverified []statement.Person `json:"unverified_decisions,omitempty"`

	Activity        []hosts.Activity `json:"activity,omitempty"`        // with show
	ActivityVerdict verdict.Verdict  `json:"activity_verdict,omitzero"` // with show, once it is a grant
	EndedWhy        string           `json:"ended_why,omitzero"`        // with show: why its grant was revoked, as brokers say

	Revocation *revocationJSON   `json:"revocation,omitzero"` // with show: of a grant that ended early
	Continues  *continuationJSON `json:"continues,omitzero"`  // with show
}

// signedDecisionJSON is a verified decision.
type signedDecisionJSON struct {
	api.DecisionView `json:",embed"`
	Passkey          string `json:"passkey,omitzero"` // its fingerprint, if one signed
}

// grantJSON is a grant as -o json prints it, computed here from verified bytes.
type grantJSON struct {
	ID       broker.GrantID       `json:"id"`
	Request  broker.RequestID     `json:"request"`
	Person   statement.Person     `json:"person"`
	Role     statement.RoleName   `json:"role"`
	Hosts    []statement.HostName `json:"hosts"`
	Labels   map[string]string    `json:"labels,omitempty"` // without hosts: every host of the role that has them
	Admin    statement.Admin      `json:"admin,omitzero"`
	Accounts []statement.Account  `json:"accounts"`
	From     statement.Time       `json:"from"`
	Until    statement.Time       `json:"until"`
	Phase    broker.Phase         `json:"phase"`
	EndedBy  statement.Person     `json:"ended_by"` // "" when nobody did, or it is not known
	EndedOn  []broker.EndedOn     `json:"ended_on,omitempty"`
	Activity []hosts.Activity     `json:"activity,omitempty"` // with show

	ActivityVerdict verdict.Verdict `json:"activity_verdict,omitzero"` // with show

	SignIn     *policy.SignIn   `json:"sign_in,omitzero"`      // of the holder
	CutShortBy statement.Person `json:"cut_short_by,omitzero"` // whose sign-in ends the window early
	EndedWhy   string           `json:"ended_why,omitzero"`    // with show: why it was revoked, as brokers say
	Revocation *revocationJSON  `json:"revocation,omitzero"`   // if it ended early

	Extends   broker.GrantID    `json:"extends,omitzero"`
	Continues *continuationJSON `json:"continues,omitzero"` // with show
}

func newRequestJSON(r client.Request, now statement.Time) requestJSON {
	out := requestJSON{
		ID: r.ID(), Role: r.Role, Scope: r.Hosts, Admin: r.Admin, Person: r.Person, State: r.State(now),
		Reason: r.Reason, Ticket: r.Ticket, Duration: r.Duration,
		FiledAt: r.Created, ExpiresAt: r.Expires, Needs: r.Needs,
		Labels: r.Labels, At: r.At, Extends: broker.GrantID(r.Extends), Asker: requestview.NewRequesterJSON(r),
	}
	if r.Signer.Verified {
		out.Factor = policy.SecurityKey
	}
	for _, d := range r.Decisions {
		if d.Unverified != nil {
			out.Unverified = append(out.Unverified, d.Person)
			continue
		}
		one := signedDecisionJSON{DecisionView: api.DecisionView{Person: d.Person, Verdict: d.Verdict, Reason: d.Reason, At: d.Created}}
		if d.Signer.ByPasskey() {
			one.Passkey = d.Signer.Key.Fingerprint()
		}
		out.Decisions = append(out.Decisions, one)
	}
	if r.Grant != nil {
		out.Grant = &r.Grant.ID
	}
	return out
}

// newGrantJSON is the grant as its signed bytes say, and who ended it as brokers say.
func newGrantJSON(r client.Request, now statement.Time) grantJSON {
	g := r.Grant
	out := grantJSON{
		ID: g.ID, Request: r.ID(), Person: g.Person, Role: g.Role, Hosts: g.Hosts, Accounts: g.Logins(),
		From: g.From, Until: g.Until, Phase: g.Phase(now), EndedBy: r.GrantView.EndedBy,
		Labels: g.Labels, Admin: g.Admin, SignIn: g.SignIn, Extends: g.Extends,
	}
	if s := r.CutShortBy(); s != nil {
		out.CutShortBy = s.Person
	}
	return out
}
