package event

import (
	"pim-ssh/broker/statement"
)

// Spender is who has a daily budget: a host, or a person or machine with one key or sign-in. From rules 7, the refused
// enrolments of one host or pool have a budget too.
type Spender struct {
	Host   statement.HostName `json:"host,omitzero"`
	Person statement.Person   `json:"person,omitzero"`
	// the fingerprint of a listed key, or the machine or subject of a sign-in; for enrolments, "host NAME" or "pool NAME"
	With    string `json:"with,omitzero"`
	Blocked bool   `json:"blocked,omitzero"` // it counts apart, so that no flood before a block hides a use after it
}

// IsEnrolments reports whether the spender stands for the refused enrolments of a host or pool.
func (s Spender) IsEnrolments() bool { return s.Host == "" && s.Person == "" }

// BudgetSpent: with the event before this one, a host or key has spent its daily budget, or a host has reached its ceiling.
type BudgetSpent struct {
	Header  `json:",embed"`
	Spender `json:",embed"`
	Bytes   int64          `json:"bytes"`            // the budget or the ceiling
	Until   statement.Time `json:"until"`            // the end of the day
	Ceiling bool           `json:"ceiling,omitzero"` // from rules 7: until then, most of the host's reports are refused and leave a gap
}

// RefusalsSummed: statements past a daily budget were refused, and have no events of their own.
type RefusalsSummed struct {
	Header     `json:",embed"`
	RefusalSum `json:",embed"`
}

// RefusalSum is the leader's word for how many statements it refused. It decides nothing.
type RefusalSum struct {
	Spender `json:",embed"`
	Count   uint64         `json:"count"`
	From    statement.Time `json:"from"`
	Until   statement.Time `json:"until"`
}
