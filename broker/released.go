package broker

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// No grant rests on this file, and an auditor may skip it. Its types are what brokers tell people about their state.
// They are in this package only because the calls of the released package client take and return them under this
// import path, and a program that is written against that release must go on building.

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
	Person statement.Person   `json:"person"` // who held it
	Role   statement.RoleName `json:"role"`
	At     statement.Time     `json:"at"` // when it opened
	Reason string             `json:"reason"`
	Alert  policy.AlertRule   `json:"alert,omitzero"` // that demands it; none for an emergency
}

// Renewal is a person's request for a later end of a dated eligibility.
type Renewal struct {
	Person statement.Person   `json:"person"`
	Role   statement.RoleName `json:"role"`
	Until  statement.Time     `json:"until"`
	At     statement.Time     `json:"at"` // when it was asked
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

// LastReport refers to the last report of a kind: the index of its event, where the record has its items, the host's
// own time, and the number of items.
type LastReport struct {
	Index uint64         `json:"index"`
	At    statement.Time `json:"at"`
	Items int            `json:"items"`
}

// Readiness is what a host reported last about whether it can enforce grants. It is ready when the report has no items,
// because each item is a finding.
type Readiness struct {
	LastReport `json:",embed"`
	Mode       statement.Mode `json:"mode"`
	Version    string         `json:"version"` // of pim-hostd
}

// EndedOn is a host's report that a grant is over there.
type EndedOn struct {
	Host      statement.HostName `json:"host"`
	At        statement.Time     `json:"at"`        // by the host's clock, and not after the brokers'
	Sessions  int                `json:"sessions"`  // that it ended
	Processes int                `json:"processes"` // that it killed
}

// EventKind names the type of an event; package event has the types.
type EventKind string

// ProposerChecks are the results of what only the broker that proposes a statement can check. The other brokers trust
// them, and the event records them. The zero value says that nothing was found to be right.
type ProposerChecks struct {
	Source string       `json:"source,omitzero"` // the address from which the statement came
	Hours  bool         `json:"hours,omitzero"`  // it was within the role's hours, by the clock of their zone
	Local  string       `json:"local,omitzero"`  // the time there, such as "Mon 14:05"
	Code   *CodeCheck   `json:"code,omitempty"`  // of a code in the statement
	Old    *CodeCheck   `json:"old,omitempty"`   // of the code that a new seed replaces an old one with
	Hook   *HookVerdict `json:"hook,omitempty"`

	// From rules 8, with the removal of a host: the last hoststate.Tally that it signed.
	Tally *statement.Proof `json:"tally,omitzero" since:"8"`
}

// CodeCheck is the result for one code: of which 30 s step it is, or which recovery code.
type CodeCheck struct {
	Right    bool   `json:"right"`
	Step     uint64 `json:"step,omitzero"`     // seconds since 1970, divided by 30
	Recovery int    `json:"recovery,omitzero"` // 1 to 10

	// Of the sealed seed with which the code was checked. Another seed may be in force when this is decided.
	Seed statement.Hash `json:"seed,omitzero"`
}

// HookVerdict is what a role's hook answered.
type HookVerdict struct {
	Evaluation string `json:"evaluation"`    // the hook's own id of it; ours when it did not answer
	Refused    bool   `json:"refused"`       // also when it gave no valid answer
	More       int    `json:"more,omitzero"` // approvals that it demands beside the role's own
	Why        string `json:"why,omitzero"`
}

// MaxMore is how many approvals a hook may demand beside the role's own.
const MaxMore = 10

// ExtraApprovals returns how many approvals the hook demanded with this statement.
func (j ProposerChecks) ExtraApprovals() int {
	if j.Hook == nil {
		return 0
	}
	return min(max(0, j.Hook.More), MaxMore)
}

// Constants that release 0.2.0 has here. See statement.AskCodeLife and event.MaxSkew.
const (
	AskCodeLife                   = statement.AskCodeLife
	MaxSkew     statement.Seconds = 5
)
