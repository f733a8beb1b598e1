package report

import (
	"cmp"
	"slices"
	"strings"

	"pim-ssh/broker/audit/drill"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/broker/text"
)

// reviewedDrill is a test of break-glass, with the reviews of its sessions.
type reviewedDrill struct {
	*drill.Drill
	Reviewers  []string
	Unreviewed int // number of sessions that nobody has reviewed
}

// session is a break-glass or console session.
type session struct {
	index uint64 // audit log index of the session's first event
	kind  string
}

func (m *months) addUnapproved(id string, one *incident) {
	m.incidents[id] = one
	m.Unapproved = append(m.Unapproved, one)
}

func (m *months) beginSession(report statement.Report, row summary.Event) {
	s := &session{index: row.Index, kind: summary.BreakglassKind(report)}
	custodians := text.Join(slices.Sorted(slices.Values(row.Custodians)), ", ")
	what := s.kind + " session "
	if s.kind == summary.ByGap {
		what = "gap in the host's log of sessions, "
	}
	details := slices.DeleteFunc(slices.Clone(report.Items), func(item string) bool { return strings.HasPrefix(item, statement.ItemCustodian) })
	m.addUnapproved(row.Entry, &incident{At: row.When(), Who: cmp.Or(custodians, "unknown"), Where: row.Actor,
		What: summary.Some(append([]string{what + row.Entry}, details...), "; "), session: s})
}

// separateDrills removes the break-glass sessions that were only drills from the report's lists of incidents. It counts
// the remaining, real sessions.
func (m *months) separateDrills() {
	reviewed := map[*drill.Drill]*reviewedDrill{}
	for _, d := range m.drills.Drills {
		reviewed[d] = &reviewedDrill{Drill: d}
		m.Drills = append(m.Drills, reviewed[d])
	}

	isDrill := func(one *incident) bool { return one.session != nil && m.drills.Of(one.session.index) != nil }
	for _, one := range m.Unapproved {
		switch s := one.session; {
		case isDrill(one):
			if d := reviewed[m.drills.Of(s.index)]; one.ReviewedBy == "" {
				d.Unreviewed++
			} else {
				d.Reviewers = appendNew(d.Reviewers, one.ReviewedBy)
			}
		case s == nil || s.kind == summary.ByGap:
		case m.includes(one.At):
			m.Sessions++
			m.unapprovedByDay[m.dayOf(min(one.At, m.end()))]++
		default:
			m.Outside++
		}
	}

	m.Unapproved = slices.DeleteFunc(m.Unapproved, isDrill)
	m.Reviews = slices.DeleteFunc(m.Reviews, isDrill)
	m.Accesses = slices.DeleteFunc(m.Accesses, func(a *summary.Access) bool { return m.drills.Of(a.Events[0]) != nil })
}
