package report

import (
	"cmp"
	"slices"
	"strings"

	"pim-ssh/broker/auditor/drill"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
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
	// isCarriedOver is set if the session began before the period, and was still open in it.
	isCarriedOver bool
}

func (p *period) addUnapproved(id string, one *incident) {
	p.incidents[id] = one
	p.Unapproved = append(p.Unapproved, one)
}

func (p *period) beginSession(report statement.Report, row summary.Event) {
	s := &session{index: row.Index, kind: summary.BreakglassKind(report)}
	custodians := text.Join(slices.Sorted(slices.Values(row.Custodians)), ", ")
	what := s.kind + " session "
	if s.kind == summary.ByGap {
		what = "gap in the host's log of sessions, "
	}
	details := lists.Drop(report.Items, func(item string) bool { return strings.HasPrefix(item, statement.ItemCustodian) })
	p.addUnapproved(row.Entry, &incident{At: row.When(), Who: cmp.Or(custodians, "unknown"), Where: row.Actor,
		What: summary.Some(append([]string{what + row.Entry}, details...), "; "), session: s})
}

func (p *period) continueSession(a *summary.Access) {
	if late := p.incidents[a.ID]; late != nil && late.session.index == a.Events[0] {
		late.session.isCarriedOver = true
		return
	}
	p.addUnapproved(a.ID, &incident{At: a.From, Who: cmp.Or(text.Join(a.People(), ", "), "unknown"), Where: text.Join(a.Hosts, ", "),
		What: a.Kind + " session " + a.ID + ", still open in this period", session: &session{a.Events[0], a.Kind, true}})
}

// separateDrills removes the break-glass sessions that were only drills from the report's lists of incidents. It counts
// the remaining, real sessions.
func (p *period) separateDrills() {
	reviewed := map[*drill.Drill]*reviewedDrill{}
	for _, d := range p.drills.Drills {
		reviewed[d] = &reviewedDrill{Drill: d}
		p.Drills = append(p.Drills, reviewed[d])
	}

	isDrill := func(one *incident) bool { return one.session != nil && p.drills.Of(one.session.index) != nil }
	for _, one := range p.Unapproved {
		switch s := one.session; {
		case isDrill(one):
			if d := reviewed[p.drills.Of(s.index)]; one.ReviewedBy == "" {
				d.Unreviewed++
			} else {
				d.Reviewers = lists.AppendNew(d.Reviewers, one.ReviewedBy)
			}
		case s == nil || s.kind == summary.ByGap:
		case p.includes(one.At) || s.isCarriedOver:
			p.Sessions++
			p.unapprovedByDay[max(0, p.dayOf(min(one.At, p.end())))]++
		default:
			p.Outside++
		}
	}

	p.Unapproved = slices.DeleteFunc(p.Unapproved, isDrill)
	slices.SortStableFunc(p.Unapproved, func(a, b *incident) int { return cmp.Compare(a.At, b.At) })
	p.Reviews = slices.DeleteFunc(p.Reviews, isDrill)
	p.Accesses = slices.DeleteFunc(p.Accesses, func(a *summary.Access) bool { return a.Drill != "" || p.drills.Of(a.Events[0]) != nil })
}
