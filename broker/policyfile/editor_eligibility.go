package policyfile

import (
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// SetEligibility writes an entry into a role's eligible list, instead of any others with the same name.
func (e *Editor) SetEligibility(role statement.RoleName, entry policy.Eligibility) {
	path := []string{"roles", string(role), "eligible"}
	written := byHand.eligibility(entry)
	if list := e.find(path...); list != nil {
		e.change(list, names(entry.Who), written)
	} else {
		e.Append(written, path...)
	}
}

// RemoveEligibility makes users ineligible for one role, without affecting any other role or user.
//
// A user may be eligible through a group. If only this role uses the group, the user is removed from the group.
// Otherwise the group must stay as it is, so the role is changed to list the group's other members by name.
//
// It returns the groups that were replaced by their members. The caller must report them, because users who join those
// groups later will not become eligible.
func (e *Editor) RemoveEligibility(doc *policy.Document, role statement.RoleName, people []statement.Person) []policy.GroupName {
	var replaced, shrunk []policy.GroupName
	var emptied []string
	settings := e.find("roles", string(role))
	for _, key := range []string{"eligible", "active"} {
		list := nodeAt(settings, key)
		items := itemsOf(list)
		var removed []policy.GroupName // names of removed groups and users
		var added []string
		for _, item := range slices.Backward(items) {
			name := policy.GroupName(nameOf(item).Text)
			members := doc.Members([]policy.Name{policy.Name(name)})
			stay := lists.Without(members, people...)
			switch {
			case len(stay) == len(members):
			case len(stay) > 0 && e.mentions(name) == 1:
				shrunk = append(shrunk, name)
			default:
				removed = append(removed, name)
				added = e.appendCopies(added, item, stay, items)
				if doc.Groups[name] != nil {
					replaced = append(replaced, name)
				}
			}
		}
		if len(removed) == len(items) && len(added) == 0 {
			emptied = append(emptied, key)
		} else {
			e.change(list, names(removed...), added...)
		}
	}

	e.change(settings, names(emptied...))
	for _, group := range shrunk {
		e.change(e.find("groups", string(group)), names(people...))
	}

	return lists.SortedSet(replaced)
}

// appendCopies copies a group's item in an eligibility list once for each user, and appends the copies as YAML. For
// example, {who: dba, until: X} becomes {who: alice, until: X}. It skips users whom the list already covers.
func (e *Editor) appendCopies(copies []string, item *node, people []statement.Person, list []*node) []string {
	whole := spanOf(item)
	name := spanOf(nameOf(item))
	for _, person := range people {
		written := e.text[whole.start:name.start] + Word(person) + e.text[name.end:whole.end]
		isListed := slices.ContainsFunc(list, func(other *node) bool {
			return sameText(other, string(person)) || e.text[spanOf(other).start:spanOf(other).end] == written
		})
		if !isListed {
			copies = lists.AppendNew(copies, written)
		}
	}
	return copies
}

// mentions counts how often a group is named in the file's lists, including items whose removal is still queued.
func (e *Editor) mentions(group policy.GroupName) (n int) {
	for _, list := range listsOfPeople(e.root) {
		for _, item := range itemsOf(list) {
			if sameText(nameOf(item), string(group)) {
				n++
			}
		}
	}
	return n
}
