package broker

import (
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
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

// MayReview reports whether a person may review an emergency grant: auditors and the role's approvers may, except for
// their own. Only auditors review an alert about the approval.
func MayReview(doc *policy.Document, r Review, person statement.Person) bool {
	ofApproval := r.Alert == policy.FastApproval || r.Alert == policy.SamePair
	return person != r.Person && (doc.Auditor(person) || !ofApproval && doc.Decides(person, r.Role, policy.MaxWindow))
}

// EligibleUntil returns when the last of a person's eligibilities for a role ends; zero when one does not end, or when
// there is none.
func EligibleUntil(doc *policy.Document, person statement.Person, role statement.RoleName) statement.Time {
	last := statement.Time(0)
	for _, e := range doc.EligibilityOf(person, role) {
		if e.Until == 0 {
			return 0
		}
		last = max(last, e.Until)
	}
	return last
}

// Entry is an entry into a host without a grant, by break-glass or at its console, that nobody has reviewed yet. Read
// only.
type Entry struct {
	Host       statement.HostName `json:"host"`
	Session    string             `json:"session"` // the host's name for it, e-N
	Report     statement.Hash     `json:"report"`  // that a review names
	Index      uint64             `json:"index"`   // of the event with that report
	At         statement.Time     `json:"at"`      // by the host's clock, and not after the brokers'
	Left       uint64             `json:"left,omitzero"`
	Custodians []string           `json:"custodians,omitempty"` // whose keys opened the host
	More       int                `json:"more,omitzero"`        // later ones, too many to keep apart: see the record
}

// MaxEntries is how many entries of one host are kept apart, because each stays until somebody has reviewed it.
const MaxEntries = 100

// MayReviewEntry reports whether a person may review an entry: operators and auditors may, except for the custodians
// who entered.
func MayReviewEntry(doc *policy.Document, e Entry, person statement.Person) bool {
	return (doc.Auditor(person) || doc.Operator(person)) && !slices.Contains(e.Custodians, string(person))
}
