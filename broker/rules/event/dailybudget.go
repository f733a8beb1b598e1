package event

import (
	"pim-ssh/broker/statement"
)

// Spender identifies whom a daily budget belongs to. A daily budget limits how many bytes its owner can add to the
// audit log.
//
// Each host has a budget. A user or workload has a budget for each of their keys and SSO identities. From rules version
// 7, refused enrolment attempts count against a separate budget for each host name or pool.
type Spender struct {
	Host   statement.HostName `json:"host,omitzero"`
	Person statement.Person   `json:"person,omitzero"`
	// With tells a user's budgets apart. If the user signed with a key from the policy, it is that key's fingerprint.
	// Otherwise it is their SSO subject or workload identity. In a budget for refused enrolments, it is "host NAME" or
	// "pool NAME".
	With string `json:"with,omitzero"`
	// Blocked marks the separate budget that a signer uses while blocked. Otherwise an attacker could use up the budget
	// before the block, and their attempts after it would not be logged.
	Blocked bool `json:"blocked,omitzero"`
}

// IsEnrolments reports whether s identifies a budget for refused enrolment attempts, as opposed to the budget of a host
// or a user.
func (s Spender) IsEnrolments() bool { return s.Host == "" && s.Person == "" }

// BudgetSpent records that a host or key has reached a limit on the bytes that it may add to the audit log today. It
// directly follows the event that reached the limit. The limit is either the daily budget, or a host's higher, hard
// limit.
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
