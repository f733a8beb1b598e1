package policy

import (
	"cmp"
	"fmt"
	"slices"

	"pim-ssh/broker/statement"
)

// Part is one requirement of a quorum, such as "2 approvals from the group sre". The approvals must come from different
// users. If a quorum has several parts, each user's approval counts towards only one of them.
type Part struct {
	Count int    `json:"count"`
	From  []Name `json:"from"`
}

// String returns text such as "2 of approvers, sre".
func (p Part) String() string { return fmt.Sprintf("%d of %s", p.Count, list(p.From)) }

// Fallback names extra approvers for a request that has waited for a given time, such as "after 1h, also sre". Their
// approvals can count towards any part of the quorum.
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

// Approves reports whether a user's approval can count towards one part of the role's quorum. The age argument is how
// long the request has waited, which decides whether fallback approvers count.
func (d *Document) Approves(person statement.Person, name statement.RoleName, part Part, age statement.Seconds) bool {
	if d.includes(part.From, person) {
		return d.isHuman(person)
	}
	return d.isFallbackApprover(person, d.Roles[name], age)
}

// isHuman reports whether the name belongs to a known user who is not a workload identity.
func (d *Document) isHuman(person statement.Person) bool {
	_, known := d.Entry(person)
	_, isMachine := d.Machines[person]
	return known && !isMachine
}

// isFallbackApprover reports whether the user is one of the role's fallback approvers, and the request has waited long
// enough for them to approve. The age argument is how long it has waited.
func (d *Document) isFallbackApprover(person statement.Person, role Role, age statement.Seconds) bool {
	return d.isHuman(person) && slices.ContainsFunc(role.Fallback, func(f Fallback) bool {
		return age >= f.After && d.includes(f.From, person)
	})
}

// Decides reports whether a user may approve or deny a request for the role. The age argument is how long the request
// has waited, which decides whether fallback approvers count.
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

// Slots returns the total number of approvals that a quorum requires. For "2 from sre and 1 from security", it returns
// 3.
func Slots(parts []Part) int {
	slots := 0
	for _, part := range parts {
		slots += part.Count
	}
	return slots
}

// Fill works out how much of a quorum the given users can satisfy, and returns the number of approvals that each part
// gets. A user counts only once, and only towards a part for which fits() returns true. Fill distributes the users so
// that as many as possible count.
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

// Filled returns how many of a quorum's required approvals the given users can supply. It is the sum of Fill's results.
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

// matching assigns users to a quorum's required approvals, or "slots" (a bipartite matching).
//
// Giving each user the first free slot would not work. Suppose that alice may approve for sre or security, and bob only
// for sre. If alice took the only sre slot, bob's approval would be wasted.
type matching struct {
	people []statement.Person
	fits   func(statement.Person, Part) bool
	slots  []Part
	partOf []int // for each slot, the index of the quorum part that it belongs to
	taken  []int // for each slot, the index in people of the user who fills it; nobody (-1) if it is free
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
