// Package verdict is the result of verifying the audit log, a grant, a recording or an evidence folder: verified,
// incomplete or failed, with the reasons as data.
//
// Other packages do the checking. They collect a Reason for each thing that they find missing or wrong, and Of turns
// those into a Verdict, so that commands and web pages use the same three words by the same rule.
package verdict

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// State is one of the three verdicts. The zero value is none of them, and must be treated as not verified.
type State string

// The verdicts.
const (
	Verified   State = "verified"   // all checks pass, and every host has confirmed that no report is missing
	Incomplete State = "incomplete" // the available data passes, but something is or may be missing
	Failed     State = "failed"     // something is forged, altered or contradictory
)

// Code names a kind of reason for scripts. A released code never changes.
type Code string

// Reason is one thing that is missing or wrong. Fields that do not apply are empty.
type Reason struct {
	State  State              `json:"state"` // Incomplete or Failed
	Code   Code               `json:"code"`
	Grant  broker.GrantID     `json:"grant,omitzero"`
	Host   statement.HostName `json:"host,omitzero"`
	Broker string             `json:"broker,omitzero"`
	From   statement.Time     `json:"from,omitzero"` // From and Until bound the period for which data is missing
	Until  statement.Time     `json:"until,omitzero"`
	Text   string             `json:"text"`          // shown to users; the wording may change
	Next   string             `json:"next,omitzero"` // advice for users; verdict.Of fills it in for every Incomplete reason

	// VerifiedUpTo is set if the only problem is that a grant or session is still open on a host. It is the time up to
	// which the audit log provably has all of that host's reports. It changes only how the verdict is displayed, and
	// never the verdict's State.
	VerifiedUpTo statement.Time `json:"-"`
}

// Verdict is a state with the reasons for it.
type Verdict struct {
	State   State    `json:"state"`
	Reasons []Reason `json:"reasons,omitempty"`
}

// Of returns the verdict of a check that ran to its end and found these reasons.
func Of(reasons ...Reason) Verdict {
	v := Verdict{State: Verified, Reasons: slices.Clone(reasons)}
	for i, r := range reasons {
		v.State = worse(Incomplete, worse(v.State, r.State))
		v.Reasons[i] = r.withNext()
	}
	return v
}

// And combines two verdicts into the worse of the two, with the reasons of both. A zero Verdict counts as failed.
func (v Verdict) And(other Verdict) Verdict {
	return Verdict{worse(v.State, other.State), slices.Concat(v.Reasons, other.Reasons)}
}

func worse(a, b State) State {
	switch {
	case a == Verified && b == Verified:
		return Verified
	case (a == Verified || a == Incomplete) && (b == Verified || b == Incomplete):
		return Incomplete
	}
	return Failed
}
