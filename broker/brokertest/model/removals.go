package model

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// repeats reports whether the next revision leaves the policy's content unchanged. That is required of a revision whose
// purpose is to cancel a delayed revision.
func repeats(old, next *Policy) bool { return len(next.Pins) == 0 && sameExcept(old, next) }

// removable lists the only policy fields that may change in a revision that just takes rights away. The function
// onlyRemoves checks how they have changed. A star matches any role name.
var removable = []string{
	"expires", "people", "machines", "groups", "operators", "auditors", "auditor_groups", "blockers",
	"roles.*.eligible", "roles.*.dated", "roles.*.active", "roles.*.review.by",
	"roles.*.approvals.count", "roles.*.approvals.from", "roles.*.and", "roles.*.fallback",
	"name", "roles.*.description", // these may change freely
}

// onlyRemoves reports whether a revision only takes rights away. Such a revision takes effect without the stewards'
// delay; see deploy/protect-admins.md.
//
// The result is false if the revision changes any field that is not in the removable list, even a field that the model
// does not know.
func onlyRemoves(old, next *Policy) bool {
	if !sameExcept(old, next, removable...) {
		return false
	}

	for key := range next.Pins {
		strongest := Signature{Key: key, Touched: true, Verified: true}
		if old.checkOperator(&message{Person: old.ownerOf(key), signature: strongest}) != OK {
			// next.Pins lists host enrolments and removals that stay valid after their operator has left. This key's
			// operator left earlier, so listing them now would make doubtful hosts trusted. That is more than taking
			// rights away.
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
			// Removing a user is not harmless here. It frees their Unix account, which an SSO user could then claim as
			// their own through this role.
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

	// quorum returns a role's approval requirements as sorted strings, so that the old and the new role can be
	// compared. It leaves out anyone who is no longer an approver at all, so that removing an approver makes no
	// difference.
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

// areWithin reports whether the new eligibility entries give no more access than the old ones. Each new entry needs an
// old entry for the same user or group, whose dates include the new dates. The old entry must also be for the same
// hosts, or for all hosts.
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
