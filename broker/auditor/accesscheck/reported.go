package accesscheck

import (
	"cmp"
	"slices"

	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Reports returns the hosts' signed reports about this access, sorted by the hosts' own timestamps.
func (a *Access) Reports() (all []statement.Report) {
	for _, m := range a.machines {
		for _, r := range m.reports {
			if a.isAbout(r) {
				all = append(all, r.Report)
			}
		}
	}
	slices.SortStableFunc(all, func(x, y statement.Report) int {
		return cmp.Or(cmp.Compare(x.At, y.At), cmp.Compare(x.Host, y.Host), cmp.Compare(x.Sequence, y.Sequence))
	})
	return all
}

// Needs reports whether an event is needed to verify this grant, even though the event names a different grant. That
// happens if this grant allowed a session, but the host reported the session under another of the user's grants.
func (a *Access) Needs(e event.Event) bool {
	reported, is := e.(*event.HostReported)
	if !is {
		return false
	}

	sequence := summary.Body[statement.Report](reported.Proof).Sequence
	first, _ := slices.BinarySearchFunc(a.machines, reported.Host, func(m *machine, name statement.HostName) int {
		return cmp.Compare(m.Name, name)
	})
	for _, m := range a.machines[first:] {
		if m.Name != reported.Host {
			break
		}
		at, _ := slices.BinarySearchFunc(m.reports, order{sequence: sequence}, byOrder)
		for ; at < len(m.reports) && m.reports[at].Sequence == sequence; at++ {
			if r := m.reports[at]; !a.isAbout(r) && m.isInOwnSession(r) {
				return true
			}
		}
	}
	return false
}
