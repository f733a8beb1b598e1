package broker

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// This file has types with which brokers describe their state to users, and the results of checks that only brokers
// make. Prove uses none of them, so they cannot give access on a host.
//
// They are in this package because both the state machine and the API need them.

// RequestState is the state of a request. All but StatePending are final.
type RequestState string

// The request states.
const (
	StatePending   RequestState = "pending"
	StateApproved  RequestState = "approved"
	StateDenied    RequestState = "denied"
	StateWithdrawn RequestState = "withdrawn"
	StateExpired   RequestState = "expired"
)

// Review is a grant that needs a review, because it was an emergency or raised an alert.
type Review struct {
	Grant  GrantID            `json:"grant"`
	Person statement.Person   `json:"person"` // the grant's holder
	Role   statement.RoleName `json:"role"`
	At     statement.Time     `json:"at"` // when the grant opened
	Reason string             `json:"reason"`
	Alert  policy.AlertRule   `json:"alert,omitzero"` // the alert that requires the review; empty for an emergency
}

// Renewal is a user's request to postpone the end date of their eligibility for a role.
type Renewal struct {
	Person statement.Person   `json:"person"`
	Role   statement.RoleName `json:"role"`
	Until  statement.Time     `json:"until"`
	At     statement.Time     `json:"at"` // when the renewal was requested
	Reason string             `json:"reason"`
}

// BlockedKey is a key that brokers and hosts refuse, whatever the policy says.
type BlockedKey struct {
	Key statement.Key    `json:"key"`
	Of  statement.Person `json:"of"`
	By  statement.Person `json:"by"`
	At  statement.Time   `json:"at"`
	Why string           `json:"why"`
}

// LastReport points to a host's latest report of one kind. Index is the audit log event that holds the full report, At
// is the report's time by the host's clock, and Items is how many items it lists.
type LastReport struct {
	Index uint64         `json:"index"`
	At    statement.Time `json:"at"`
	Items int            `json:"items"`
}

// Readiness is a host's latest report on whether it can enforce grants. Each item of the report is a finding, so the
// host is ready if there are none.
type Readiness struct {
	LastReport `json:",embed"`
	Mode       statement.Mode `json:"mode"`
	Version    string         `json:"version"` // the version of pim-hostd
}

// EndedOn is a host's report that a grant is over there.
type EndedOn struct {
	Host      statement.HostName `json:"host"`
	At        statement.Time     `json:"at"`        // by the host's clock, but never later than the brokers' time
	Sessions  int                `json:"sessions"`  // how many sessions the host ended
	Processes int                `json:"processes"` // how many processes the host killed
}

// DrillStatus says whether the current custodians have tested break-glass on enough hosts in the last 90 days.
type DrillStatus struct {
	Passed   int                  `json:"passed"`             // how many hosts passed a drill
	Untested []statement.HostName `json:"untested,omitempty"` // enforcing hosts to drill next, so that enough hosts are tested
	// A drill is overdue: too few hosts have passed one, although the current custodians have had at least 90 days.
	Overdue bool `json:"overdue,omitzero"`
}

// ResealedSeed is a user's unchanged TOTP seed and recovery codes, encrypted into a new age file.
type ResealedSeed struct {
	Person statement.Person `json:"person"`
	Was    statement.Hash   `json:"was"` // hash of the old encrypted seed, which is being replaced
	Sealed []byte           `json:"sealed"`
}

// EventKind names the type of an event; package event has the types.
type EventKind string

// ProposerChecks holds the results of checks that only one broker can make: the broker that proposes the signed message
// to the cluster. The other brokers trust these results, and the event stores them. The zero value means that no check
// passed.
type ProposerChecks struct {
	Source string       `json:"source,omitzero"` // the address from which the message came
	Hours  bool         `json:"hours,omitzero"`  // the time was within the role's hours, in their time zone
	Local  string       `json:"local,omitzero"`  // the time in the role's time zone, such as "Mon 14:05"
	Code   *CodeCheck   `json:"code,omitempty"`  // the result for the TOTP code in the message
	Old    *CodeCheck   `json:"old,omitempty"`   // the result for the code that authorises replacing a TOTP secret
	Hook   *HookVerdict `json:"hook,omitempty"`

	// Tally is the last message in which a host signed how many reports it had made (a hoststate.ReportCount). Auditors use
	// it to check that no report is missing. It is set only when the host is removed, and only from rules version 8 on.
	Tally *statement.Proof `json:"tally,omitzero"`
	// Silent is set if no broker was in contact with a host when it was removed, from rules version 10 on.
	Silent bool `json:"silent,omitzero"`
}

// CodeCheck is the result of checking an MFA code. It says which 30 s TOTP step or which recovery code matched.
type CodeCheck struct {
	Right    bool   `json:"right"`
	Step     uint64 `json:"step,omitzero"`     // the TOTP time step that matched: Unix time divided by 30
	Recovery int    `json:"recovery,omitzero"` // which of the user's ten recovery codes matched, starting at 1

	// Seed is the hash of the encrypted TOTP secret that the code was checked against. It lets the state machine notice
	// if the secret was replaced between the check and the commit.
	Seed statement.Hash `json:"seed,omitzero"`
}

// HookVerdict is what a role's hook answered.
type HookVerdict struct {
	Evaluation string `json:"evaluation"`    // the random ID that the broker gave to this call of the hook
	Refused    bool   `json:"refused"`       // also true if the hook gave no valid answer
	More       int    `json:"more,omitzero"` // approvals required in addition to the role's quorum
	Why        string `json:"why,omitzero"`
}

// MaxMore is how many approvals a hook may require in addition to the role's quorum.
const MaxMore = 10

// ExtraApprovals returns how many additional approvals the hook required, from 0 to MaxMore.
func (j ProposerChecks) ExtraApprovals() int {
	if j.Hook == nil {
		return 0
	}
	return min(max(0, j.Hook.More), MaxMore)
}
