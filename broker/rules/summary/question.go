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
	// [First, End) is the range of event indexes that corresponds to the question's period. To include host reports
	// that were logged a little late, End may lie Prompt seconds beyond the period.
	First, End uint64
	// Keys also asks for every change of an identity provider's keys. Since release 0.5.0, the result includes every
	// restore (EpochBegun) too.
	Keys bool
	// Hosts also asks for every host enrolment, host removal and policy.
	Hosts bool
}

// Prompt is the normal maximum delay between something happening on a host and its report reaching the audit log. For a
// report that took longer, the audit log's index stores when the activity really happened.
const Prompt statement.Seconds = 60

// NamesSomething reports whether the question filters by anything other than time.
func (q Question) NamesSomething() bool { return q != Question{Since: q.Since, Until: q.Until} }

// Overlaps reports whether q's period overlaps the closed interval [first, last].
func (q Question) Overlaps(first, last statement.Time) bool {
	return last >= q.Since && (q.Until == 0 || first < q.Until)
}

// HasThread reports whether the request or break-glass session with the given ID passes the filter q.ID. The ID comes
// from Event.Thread.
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
