package summary

import (
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// Question selects events, or grants and entries. All of its parts must fit; one that is zero selects everything.
type Question struct {
	Since, Until statement.Time // Until is not included
	Person       statement.Person
	Host         statement.HostName
	Role         statement.RoleName
	ID           string // of an entry; or of a request or its grant, or the first characters of that
}

// Lookup is what a broker's index is asked.
type Lookup struct {
	Question
	First, End uint64 // the events that were recorded in the period, or up to Prompt after it; End is not included
	Keys       bool   // also every event ProviderKeysChanged, and from 0.5.0 EpochBegun
	Hosts      bool   // also every event by which a host joined or left, and every policy; brokers up to 0.3.0 refuse it
}

// Prompt is how soon a report is recorded unless something held it back. An index keeps the times of later ones.
const Prompt statement.Seconds = 60

// NamesSomething reports whether the question has more than a period.
func (q Question) NamesSomething() bool { return q != Question{Since: q.Since, Until: q.Until} }

// Overlaps reports whether the period has a second from one time to another, both included.
func (q Question) Overlaps(first, last statement.Time) bool {
	return last >= q.Since && (q.Until == 0 || first < q.Until)
}

// HasThread reports whether ID fits an Event.Thread.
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
