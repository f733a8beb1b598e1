package summary

import (
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// Question is a filter for events, grants and break-glass sessions. All fields must match, and a zero field matches
// everything.
type Question struct {
	Since, Until statement.Time // the period [Since, Until)
	Person       statement.Person
	Host         statement.HostName
	Role         statement.RoleName
	ID           string // a break-glass session ID, or a request or grant ID or a prefix of one
}

// Lookup is a query to a broker's index of the audit log.
type Lookup struct {
	Question
	// [First, End) are the indexes of the events logged in the period, extended by the usual reporting delay (Prompt).
	First, End uint64
	Keys       bool // include all ProviderKeysChanged events, and from 0.5.0 all EpochBegun events
	Hosts      bool // include all enrolments, host removals and policies; brokers up to 0.3.0 refuse this
}

// Prompt is the time within which a host report normally reaches the audit log. The index records the times of reports
// that took longer.
const Prompt statement.Seconds = 60

// NamesSomething reports whether the question filters by anything other than time.
func (q Question) NamesSomething() bool { return q != Question{Since: q.Since, Until: q.Until} }

// Overlaps reports whether q's period overlaps the closed interval [first, last].
func (q Question) Overlaps(first, last statement.Time) bool {
	return last >= q.Since && (q.Until == 0 || first < q.Until)
}

// HasThread reports whether q.ID matches an ID returned by Event.Thread.
func (q Question) HasThread(id string) bool {
	if q.ID == "" || q.ID == id {
		return true
	}
	typed := strings.TrimPrefix(strings.TrimPrefix(q.ID, "r-"), "g-")
	return strings.HasPrefix(id, "r-") && strings.HasPrefix(string(broker.RequestID(id).Stem()), typed)
}

func (q Question) hasRoleAndOneOf(role statement.RoleName, people []statement.Person) bool {
	return (q.Role == "" || q.Role == role) && (q.Person == "" || slices.Contains(people, q.Person))
}
