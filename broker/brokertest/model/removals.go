package model

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

// bookkeeping lists the fields in which any two revisions may differ.
var bookkeeping = []string{"v", "revision", "previous", "stops"}

// removable lists the fields that onlyRemoves compares one by one. A star stands for any name or index.
var removable = []string{
	"expires", "pins", "people", "machines", "groups", "operators", "auditors", "auditor_groups",
	"roles.*.eligible", "roles.*.dated", "roles.*.active",
	"roles.*.approvals.from", "roles.*.and.*.from", "roles.*.fallback",
}

// onlyRemoves reports whether a revision need not wait for stewards.delay; see deploy/policy-delay.md. A difference in
// any other field makes it wait, even in one that the model does not know.
func onlyRemoves(old, next *Policy) bool {
	if !sameExcept(old, next, slices.Concat(bookkeeping, removable)...) {
		return false
	}
	for name, user := range next.People {
		was, listed := old.People[name]
		if !listed || !subset(user.Keys, was.Keys) || !subset(user.Passkeys, was.Passkeys) ||
			user.Account != was.Account || !reflect.DeepEqual(user.Subjects, was.Subjects) {
			return false
		}
		if slices.Contains(old.Stewards.People, name) && !subset(was.Keys, user.Keys) {
			return false // the steward might no longer be able to stop a revision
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
		if len(next.People) < len(old.People) && role.OwnAccount != "" && role.isOpenToDirectory() {
			return false // an SSO user could claim the account of the user who left
		}
	}
	return subset(next.Operators, old.Operators) && subset(next.Auditors, old.Auditors) &&
		subset(next.AuditorGroups, old.AuditorGroups)
}

// isWithin reports whether the role has no requester or approver that it did not have before.
func (r Role) isWithin(old Role) bool {
	for i, part := range r.parts() {
		if !subset(part.From, old.parts()[i].From) {
			return false
		}
	}
	return all(r.Fallback, func(f Fallback) bool {
		return slices.ContainsFunc(old.Fallback, func(o Fallback) bool { return f.After == o.After && subset(f.From, o.From) })
	}) && endNoLater(r.eligibilities(), old.eligibilities()) && endNoLater(r.Active, old.Active)
}

// endNoLater reports whether each entry is one of the old ones, perhaps with an earlier end.
func endNoLater(entries, old []Eligibility) bool {
	return all(entries, func(e Eligibility) bool {
		return slices.ContainsFunc(old, func(o Eligibility) bool {
			return e.Who == o.Who && e.From == o.From && reflect.DeepEqual(e.Hosts, o.Hosts) && e.end() <= o.end()
		})
	})
}

func (r Role) isOpenToDirectory() bool {
	return slices.ContainsFunc(slices.Concat(r.eligibilities(), r.Active),
		func(e Eligibility) bool { return strings.Contains(e.Who, ":") })
}

// sameExcept reports whether the JSON of two revisions is the same, apart from some fields.
func sameExcept(a, b *Policy, fields ...string) bool {
	var x, y any
	if json.Unmarshal(a.payload, &x) != nil || json.Unmarshal(b.payload, &y) != nil {
		return false
	}
	for _, field := range fields {
		deleteField(x, strings.Split(field, "."))
		deleteField(y, strings.Split(field, "."))
	}
	return reflect.DeepEqual(x, y)
}

func deleteField(value any, path []string) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			deleteField(item, path[1:])
		}
	case map[string]any:
		for name, item := range value {
			if len(path) == 1 && name == path[0] {
				delete(value, name)
			} else if len(path) > 1 && (name == path[0] || path[0] == "*") {
				deleteField(item, path[1:])
			}
		}
	}
}
