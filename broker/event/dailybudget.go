package event

import (
	"pim-ssh/broker/statement"
)

// Spender identifies who is charged against a daily budget of audit log bytes: a host, or a user or workload with one
// particular key or SSO login. From rules version 7, the refused enrolments of one host or pool have a budget too.
type Spender struct {
	Host   statement.HostName `json:"host,omitzero"`
	Person statement.Person   `json:"person,omitzero"`
	// With is the fingerprint of a listed key, or the workload or subject of an SSO login. For enrolments it is "host
	// NAME" or "pool NAME".
	With string `json:"with,omitzero"`
	// A blocked signer has a separate budget, so that a flood before the block cannot hide attempts after it.
	Blocked bool `json:"blocked,omitzero"`
}

// IsEnrolments reports whether the spender stands for the refused enrolments of a host or pool.
func (s Spender) IsEnrolments() bool { return s.Host == "" && s.Person == "" }

// BudgetSpent records that the previous event used up the daily budget of a host or key, or brought a host to its
// ceiling, the hard daily limit.
type BudgetSpent struct {
	Header  `json:",embed"`
	Spender `json:",embed"`
	Bytes   int64          `json:"bytes"` // the size of the budget or hard limit that was reached
	Until   statement.Time `json:"until"` // the end of the day
	// Ceiling means that the host reached its hard daily limit. Most of its reports are refused for the rest of the
	// day, which leaves a gap. It is set from rules version 7.
	Ceiling bool `json:"ceiling,omitzero"`
}

// RefusalsSummed records a count of refused messages that got no events of their own, because their signer was over the
// daily budget.
type RefusalsSummed struct {
	Header     `json:",embed"`
	RefusalSum `json:",embed"`
}

// RefusalSum is the number of messages that the leader says it refused. It is unverified, and no decision depends on
// it.
type RefusalSum struct {
	Spender `json:",embed"`
	Count   uint64         `json:"count"`
	From    statement.Time `json:"from"`
	Until   statement.Time `json:"until"`
}
