package reader

import (
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// Unenforced is a time in which a host was in observe mode or not enrolled. The audit
// log is not meant to have what happened then, so this does not change a verdict.
type Unenforced struct {
	Host     statement.HostName `json:"host"`
	From     statement.Time     `json:"from"`
	Until    statement.Time     `json:"until"`
	Enrolled bool               `json:"enrolled"`
}

func (u Unenforced) String() string {
	what := "was not enrolled"
	if u.Enrolled {
		what = "did not enforce"
	}
	return fmt.Sprintf("%s %s for %s of this period, from %s, so only its own logs show who had access then", u.Host, what,
		u.Until.Sub(u.From).Text(), u.From)
}

// DescribeUnenforced returns a line for each of these times.
func DescribeUnenforced(all []Unenforced) (lines []string) {
	for _, u := range all {
		lines = append(lines, u.String())
	}
	return lines
}

// modeChange says that a host began or stopped to enforce.
type modeChange struct {
	at          statement.Time
	isEnforcing bool
}

// setupTime is how long a new host may take to enforce without being mentioned. Every host observes while it is set up.
const setupTime statement.Seconds = 60

// seeMode notes the mode in a machine's readiness report.
func (m *machine) seeMode(at statement.Time, mode statement.Mode) {
	isEnforcing := mode == statement.Enforcing
	switch n := len(m.modes); {
	case n > 0 && m.modes[n-1].isEnforcing == isEnforcing:
	case n == 1 && isEnforcing && at <= m.enrolled.Add(setupTime):
		m.modes[0].isEnforcing = true
	default:
		m.modes = append(m.modes, modeChange{at, isEnforcing})
	}
}

// unenforced returns when the period's machines did not enforce. Only a query for one host also gets the times before
// an enrolment and after a removal.
func (s *Selection) unenforced(machines []*machine) (found []Unenforced) {
	add := func(host statement.HostName, from, until statement.Time, isEnrolled bool) {
		u := Unenforced{host, max(from, s.Since), min(until, s.end()), isEnrolled}
		if host != "" && u.From != 0 && u.From < u.Until {
			found = append(found, u)
		}
	}

	var left statement.Time
	for _, m := range machines {
		add(s.Host, left, m.enrolled, false)
		left = m.Until
		changes := append(m.modes, modeChange{at: m.Until})
		for i, change := range m.modes {
			// Almost every host observed at first, which is not worth a line in each question about the whole log.
			isOldNews := s.Host == "" && s.Since == 0 && i == 0 && len(m.modes) > 1
			if !change.isEnforcing && !isOldNews {
				add(m.name, change.at, max(change.at+1, changes[i+1].at), true)
			}
		}
	}
	add(s.Host, left, broker.Never, false)
	return found
}
