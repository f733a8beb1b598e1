package requestflow

import (
	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/requestview"
)

// requestJSON is a verified request as -o json prints it.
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

	Labels  map[string]string           `json:"labels,omitempty"`     // set instead of Scope for a request by label
	Admin   statement.Admin             `json:"admin,omitzero"`       // set for an admin role, which has no scope
	At      statement.Time              `json:"at,omitzero"`          // the scheduled start; zero means immediately
	Extends broker.GrantID              `json:"extends,omitzero"`     // the grant that this request extends
	Command statement.Command           `json:"command,omitzero"`     // set in a request for one command
	Factor  policy.FactorKind           `json:"factor,omitzero"`      // the MFA that the request's signature proves
	Brokers *requestview.UnverifiedJSON `json:"brokers_say,omitzero"` // unverified facts from the brokers; set only by pim-ssh show

	// The requester's earlier use of the role, for approvers; set only by pim-ssh show.
	Earlier *reader.Earlier `json:"earlier,omitzero"`

	// Asker says how the requester was authenticated. It is set only if the deployment uses identity providers.
	Asker *requestview.RequesterJSON `json:"asker,omitzero"`
	// Unverified lists the users whose decisions are left out of Decisions, because their SSO tokens cannot be verified
	// here.
	Unverified []statement.Person `json:"unverified_decisions,omitempty"`

	reader.EndNotes // set only by pim-ssh show

	// Activity lists what hosts reported under the grant, such as logins and sudo commands. ActivityVerdict says how
	// far that list could be verified. Only pim-ssh show sets them, and only for a granted request.
	Activity        []hostview.Activity `json:"activity,omitempty"`
	ActivityVerdict verdict.Verdict     `json:"activity_verdict,omitzero"`
	// EndedWhy is the reason for which the grant was revoked, as the brokers report it (unverified). Only pim-ssh show
	// sets it.
	EndedWhy string `json:"ended_why,omitzero"`

	Revocation *revocationJSON `json:"revocation,omitzero"` // set only by pim-ssh show, if the grant ended early
	// Continues names another grant, such as an extension, under which the access goes on. Only pim-ssh show sets it.
	Continues *continuationJSON `json:"continues,omitzero"`
}

// signedDecisionJSON is a verified decision.
type signedDecisionJSON struct {
	api.DecisionView `json:",embed"`
	Passkey          string `json:"passkey,omitzero"` // the passkey's fingerprint, if a passkey signed
}

// grantJSON is a grant as -o json prints it, derived from the verified grant proof.
type grantJSON struct {
	ID      broker.GrantID       `json:"id"`
	Request broker.RequestID     `json:"request"`
	Person  statement.Person     `json:"person"`
	Role    statement.RoleName   `json:"role"`
	Hosts   []statement.HostName `json:"hosts"`
	// If Hosts is empty, the grant covers the role's hosts that have these labels.
	Labels   map[string]string   `json:"labels,omitempty"`
	Admin    statement.Admin     `json:"admin,omitzero"`
	Accounts []statement.Account `json:"accounts"`
	From     statement.Time      `json:"from"`
	Until    statement.Time      `json:"until"`
	Phase    broker.Phase        `json:"phase"`
	EndedBy  statement.Person    `json:"ended_by"` // empty if nobody ended the grant, or if unknown
	EndedOn  []broker.EndedOn    `json:"ended_on,omitempty"`

	reader.EndNotes // set only by pim-ssh show

	// Activity lists what hosts reported under the grant, such as logins and sudo commands. Only pim-ssh show sets it.
	Activity []hostview.Activity `json:"activity,omitempty"`

	ActivityVerdict verdict.Verdict `json:"activity_verdict,omitzero"` // how far Activity could be verified; set only by pim-ssh show

	SignIn *policy.SignIn `json:"sign_in,omitzero"` // the holder's SSO session
	// CutShortBy is set if the grant is shorter than requested because an SSO session expires first. It names the
	// requester or approver who has that session.
	CutShortBy statement.Person `json:"cut_short_by,omitzero"`
	EndedWhy   string           `json:"ended_why,omitzero"`  // the unverified reason for a revocation; set only by pim-ssh show
	Revocation *revocationJSON  `json:"revocation,omitzero"` // set if the grant ended early

	Extends broker.GrantID    `json:"extends,omitzero"`
	Command statement.Command `json:"command,omitzero"`
	// Continues names another grant, such as an extension, under which the access goes on. Only pim-ssh show sets it.
	Continues *continuationJSON `json:"continues,omitzero"`
}

func newRequestJSON(r client.Request, now statement.Time) requestJSON {
	out := requestJSON{
		ID: r.ID(), Role: r.Role, Scope: r.Hosts, Admin: r.Admin, Person: r.Person, State: r.State(now),
		Reason: r.Reason, Ticket: r.Ticket, Duration: r.Duration, Command: r.Command,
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
		one := signedDecisionJSON{Person: d.Person, Verdict: d.Verdict, Reason: d.Reason, At: d.Created}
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

// newGrantJSON converts a verified grant. EndedBy is reported by the brokers and is unverified.
func newGrantJSON(r client.Request, now statement.Time) grantJSON {
	g := r.Grant
	out := grantJSON{
		ID: g.ID, Request: r.ID(), Person: g.Person, Role: g.Role, Hosts: g.Hosts, Accounts: g.Logins(),
		From: g.From, Until: g.Until, Phase: g.Phase(now), EndedBy: r.GrantView.EndedBy,
		Labels: g.Labels, Admin: g.Admin, SignIn: g.SignIn, Extends: g.Extends, Command: r.Command,
	}
	if s := r.CutShortBy(); s != nil {
		out.CutShortBy = s.Person
	}
	return out
}
