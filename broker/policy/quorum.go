package policy

import (
	"cmp"
	"fmt"
	"slices"

	"pim-ssh/broker/statement"
)

// Part is one part of a quorum: Count distinct users from From. One user's approval is used for only one part.
type Part struct {
	Count int    `json:"count"`
	From  []Name `json:"from"`
}

// String returns text such as "2 of approvers, sre".
func (p Part) String() string { return fmt.Sprintf("%d of %s", p.Count, list(p.From)) }

// Fallback lets the users in From approve for any part of the quorum once a request is After seconds old.
type Fallback struct {
	After statement.Seconds `json:"after"`
	From  []Name            `json:"from"`
}

// String returns text such as "after 1h sre".
func (f Fallback) String() string { return "after " + duration(f.After) + " " + list(f.From) }

// Quorum returns who must approve before the role is granted, or nil if it needs no approval. If r.Approvals was left
// unset, it fails closed: the result requires one approval but names no approver, so the role is never granted.
func (r Role) Quorum() []Part {
	if r.Approvals.None || r.Emergency {
		return nil
	}
	return r.ReviewQuorum()
}

// ReviewQuorum is like Quorum, but also returns the approvers of an emergency role, who review its grants afterwards.
func (r Role) ReviewQuorum() []Part {
	if r.Approvals.None {
		return nil
	}
	first := Part{Count: max(r.Approvals.Count, 1), From: r.Approvals.From}
	return append([]Part{first}, r.And...)
}

// NeedsNoApproval reports whether the requester's signature alone is enough for a grant.
func (r Role) NeedsNoApproval() bool { return r.Approvals.None || r.Emergency }

// Approves reports whether a user may approve for a part of the role's quorum, for a request of this age.
func (d *Document) Approves(person statement.Person, name statement.RoleName, part Part, age statement.Seconds) bool {
	if d.includes(part.From, person) {
		return d.isHuman(person)
	}
	return d.isFallbackApprover(person, d.Roles[name], age)
}

// isHuman reports whether the document knows the user, and not as a workload identity.
func (d *Document) isHuman(person statement.Person) bool {
	_, known := d.Entry(person)
	_, isMachine := d.Machines[person]
	return known && !isMachine
}

// isFallbackApprover reports whether a fallback lets the user approve requests of this age.
func (d *Document) isFallbackApprover(person statement.Person, role Role, age statement.Seconds) bool {
	return d.isHuman(person) && slices.ContainsFunc(role.Fallback, func(f Fallback) bool {
		return age >= f.After && d.includes(f.From, person)
	})
}

// Decides reports whether a user may decide requests of this age for the role.
func (d *Document) Decides(person statement.Person, name statement.RoleName, age statement.Seconds) bool {
	for _, part := range d.Roles[name].ReviewQuorum() {
		if d.Approves(person, name, part, age) {
			return true
		}
	}
	return false
}

func compareParts(a, b Part) int {
	return cmp.Or(slices.Compare(a.From, b.From), cmp.Compare(a.Count, b.Count))
}

// Slots returns how many approvals the parts need in total.
func Slots(parts []Part) int {
	slots := 0
	for _, part := range parts {
		slots += part.Count
	}
	return slots
}

// Fill assigns users to a quorum's required approvals ("slots"), filling as many slots as possible. Each user gets at
// most one slot, in a part for which the callback accepts them. It returns the number of filled slots in each part.
func Fill(parts []Part, people []statement.Person, fits func(statement.Person, Part) bool) []int {
	m := fill(parts, people, fits)
	each := make([]int, len(parts))
	for i, person := range m.taken {
		if person != nobody {
			each[m.partOf[i]]++
		}
	}
	return each
}

// Filled returns how many slots Fill fills in total.
func Filled(parts []Part, people []statement.Person, fits func(statement.Person, Part) bool) int {
	return fill(parts, people, fits).filled
}

func fill(parts []Part, people []statement.Person, fits func(statement.Person, Part) bool) *matching {
	m := &matching{people: people, fits: fits}
	for i, part := range parts {
		for range part.Count {
			m.slots = append(m.slots, part)
			m.partOf = append(m.partOf, i)
			m.taken = append(m.taken, nobody)
		}
	}

	for person := range people {
		if m.filled == len(m.slots) {
			break
		}
		tried := make([]bool, len(m.slots))
		isPlaced := m.place(person, tried)
		if isPlaced {
			m.filled++
		}
	}
	return m
}

// nobody marks a free slot.
const nobody = -1

// matching assigns users to slots (a bipartite matching). Taking the first free slot is not enough, because a user
// who fits two parts could take the only slot that another user fits.
type matching struct {
	people []statement.Person
	fits   func(statement.Person, Part) bool
	slots  []Part
	partOf []int // index of each slot's part
	taken  []int // index of the user in each slot, or nobody
	filled int   // how many slots are taken
}

// place tries to give a user a slot in the quorum, and reports whether it succeeded. If necessary, it moves other users
// to different slots to make room (an augmenting path, in terms of bipartite matching).
func (m *matching) place(person int, tried []bool) bool {
	for i, part := range m.slots {
		if tried[i] || !m.fits(m.people[person], part) {
			continue
		}
		tried[i] = true
		// A slot that is taken becomes free if its user can move to another one.
		isFree := m.taken[i] == nobody || m.place(m.taken[i], tried)
		if isFree {
			m.taken[i] = person
			return true
		}
	}
	return false
}

// sortQuorum sorts the parts of a role's quorum. The first part goes into r.Approvals, and the others into r.And.
func sortQuorum(r *Role) {
	parts := append([]Part{{r.Approvals.Count, r.Approvals.From}}, r.And...)
	for i := range parts {
		parts[i].From = sorted(parts[i].From)
	}
	slices.SortStableFunc(parts, compareParts)
	r.Approvals.Count = parts[0].Count
	r.Approvals.From = parts[0].From
	if len(r.And) > 0 {
		r.And = parts[1:]
	}
}
