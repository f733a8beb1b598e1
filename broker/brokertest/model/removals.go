package model

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// repeats reports whether two revisions have the same content. A revision that cancels a delayed revision must repeat
// the current one in this way.
func repeats(old, next *Policy) bool { return len(next.Pins) == 0 && sameExcept(old, next) }

// removable lists the fields that onlyRemoves compares one by one. A star stands for any name.
var removable = []string{
	"expires", "people", "machines", "groups", "operators", "auditors", "auditor_groups", "blockers",
	"roles.*.eligible", "roles.*.dated", "roles.*.active", "roles.*.review.by",
	"roles.*.approvals.count", "roles.*.approvals.from", "roles.*.and", "roles.*.fallback",
	"name", "roles.*.description", // these may change freely
}

// onlyRemoves reports whether a revision only takes rights away, and so need not wait for stewards.delay; see
// deploy/protect-admins.md. A change to any field outside removable makes it wait, even a field that the model does not
// know.
func onlyRemoves(old, next *Policy) bool {
	if !sameExcept(old, next, removable...) {
		return false
	}

	for key := range next.Pins {
		strongest := Signature{Key: key, Touched: true, Verified: true}
		if old.checkOperator(&message{Person: old.ownerOf(key), signature: strongest}) != OK {
			// A pin vouches for messages that a key has signed. For a former operator's key, that makes doubtful hosts
			// trusted, which is more than a removal.
			return false
		}
	}

	for name, user := range next.People {
		was, listed := old.People[name]
		if !listed || !subset(user.Keys, was.Keys) || !subset(user.Passkeys, was.Passkeys) ||
			user.Account != was.Account || !reflect.DeepEqual(user.Subjects, was.Subjects) {
			return false
		}
		if slices.Contains(old.Stewards.People, name) && !subset(was.Keys, user.Keys) {
			return false // Removing a steward's key must wait, because it could leave that steward unable to stop a delayed revision.
		}
	}

	for name, machine := range next.Machines {
		if !reflect.DeepEqual(machine, old.Machines[name]) {
			return false
		}
	}
	for name, members := range next.Groups {
		if !subset(members, old.Groups[name]) {
			return false
		}
	}

	for name, role := range next.Roles {
		if !role.isWithin(old.Roles[name]) {
			return false
		}
		if len(next.People) < len(old.People) && role.OwnAccount != "" && old.Roles[name].isOpenToDirectory() {
			// Removing a user must wait here, because it frees their Unix account, which an SSO user could then claim
			// through this role.
			return false
		}
	}

	return subset(next.Operators, old.Operators) && subset(next.Auditors, old.Auditors) &&
		subset(next.AuditorGroups, old.AuditorGroups) && subset(next.Blockers, old.Blockers)
}

// isWithin reports whether the role has no requester, approver or reviewer that it did not have before.
func (r Role) isWithin(old Role) bool {
	var approvers []string
	for _, part := range r.parts() {
		approvers = append(approvers, part.From...)
	}

	// quorum puts a role's approval requirements into a form that can be compared. It ignores their order, and leaves
	// out the approvers whom the new role has dropped entirely.
	quorum := func(role Role) (parts []string) {
		for _, part := range role.parts() {
			stay := filter(part.From, func(name string) bool { return slices.Contains(approvers, name) })
			parts = append(parts, fmt.Sprint(part.Count, stay))
		}
		return slices.Sorted(slices.Values(parts))
	}
	wasFallback := func(f Fallback) bool {
		return slices.ContainsFunc(old.Fallback,
			func(o Fallback) bool { return f.After == o.After && subset(f.From, o.From) })
	}

	return slices.Equal(quorum(r), quorum(old)) && all(r.Fallback, wasFallback) && subset(r.Review.By, old.Review.By) &&
		areWithin(r.eligibilities(), old.eligibilities()) && areWithin(r.Active, old.Active)
}

// areWithin reports whether the new eligibility entries give no more than the old ones. Each must match an old entry,
// but may shorten its time or add a host limit where there was none.
func areWithin(entries, old []Eligibility) bool {
	return all(entries, func(e Eligibility) bool {
		return slices.ContainsFunc(old, func(o Eligibility) bool {
			return e.Who == o.Who && e.From >= o.From && e.end() <= o.end() &&
				(o.Hosts == nil || reflect.DeepEqual(e.Hosts, o.Hosts))
		})
	})
}

func (r Role) isOpenToDirectory() bool {
	return slices.ContainsFunc(slices.Concat(r.eligibilities(), r.Active),
		func(e Eligibility) bool { return strings.Contains(e.Who, ":") })
}

// sameExcept reports whether two revisions have the same JSON, apart from the given fields and per-revision fields such
// as the number.
func sameExcept(a, b *Policy, fields ...string) bool {
	var x, y any
	if json.Unmarshal(a.payload, &x) != nil || json.Unmarshal(b.payload, &y) != nil {
		return false
	}
	for _, field := range append([]string{"revision", "previous", "stops", "pins"}, fields...) {
		deleteField(x, strings.Split(field, "."))
		deleteField(y, strings.Split(field, "."))
	}
	return reflect.DeepEqual(x, y)
}

func deleteField(value any, path []string) {
	object, _ := value.(map[string]any)
	for name, item := range object {
		if len(path) == 1 && name == path[0] {
			delete(object, name)
		} else if len(path) > 1 && (name == path[0] || path[0] == "*") {
			deleteField(item, path[1:])
		}
	}
}
