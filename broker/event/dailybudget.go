package event

import (
	"pim-ssh/broker/statement"
)

// Spender identifies the owner of a daily budget, which limits the bytes that it can add to the audit log. Each host
// has a budget, and so does each key or SSO login of a user or workload. From rules version 7, each host name or pool
// also has a separate budget for refused enrolment attempts.
type Spender struct {
	Host   statement.HostName `json:"host,omitzero"`
	Person statement.Person   `json:"person,omitzero"`
	// With says what the Person signed with: the fingerprint of a key in the policy, or else their SSO subject or
	// workload identity. In a budget for refused enrolments, it is "host NAME" or "pool NAME" instead.
	With string `json:"with,omitzero"`
	// Blocked marks the separate budget that a signer uses while blocked. Otherwise an attacker could use up the budget
	// before the block, and their attempts after it would not be logged.
	Blocked bool `json:"blocked,omitzero"`
}

// IsEnrolments reports whether s identifies a budget for refused enrolment attempts, as opposed to the budget of a host
// or a user.
func (s Spender) IsEnrolments() bool { return s.Host == "" && s.Person == "" }

// BudgetSpent records that the previous event used up the daily budget of a host or key, or brought a host to its
// ceiling, the hard daily limit.
type BudgetSpent struct {
	Header  `json:",embed"`
	Spender `json:",embed"`
	Bytes   int64          `json:"bytes"` // the size of the budget or hard limit that was reached
	Until   statement.Time `json:"until"` // the end of the day
	// Ceiling is true if the host has reached its hard daily limit (from rules version 7). Most of the host's reports
	// are then refused for the rest of the day, and will be missing from the audit log.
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
