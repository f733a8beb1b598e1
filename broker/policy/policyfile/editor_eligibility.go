package policyfile

import (
	"slices"

	"github.com/goccy/go-yaml/ast"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// RemoveEligibility takes one role from people, and changes nothing else for anybody. They leave a group that serves
// only this role. In place of any other group, the role names the members who stay. It returns those
// groups, which the caller must tell people of: whoever joins one later is not eligible through it.
func (e *Editor) RemoveEligibility(doc *policy.Document, role statement.RoleName, people []statement.Person) []policy.GroupName {
	var replaced []policy.GroupName
	for _, key := range []string{"eligible", "active"} {
		path := []string{"roles", string(role), key}
		for i := len(collectionOf(e.find(path...)).items) - 1; i >= 0 && e.err == nil; i-- {
			if name := policy.GroupName(e.removeFromItem(doc, path, i, people)); doc.Groups[name] != nil {
				replaced = append(replaced, name)
			}
		}
		if len(collectionOf(e.find(path...)).items) == 0 {
			e.removeFirst(e.find(path[:2]...), names(statement.Person(key)))
		}
	}
	slices.Sort(replaced)
	return slices.Compact(replaced)
}

// removeFromItem returns the item's name if it removes the item, else "".
func (e *Editor) removeFromItem(doc *policy.Document, path []string, i int, people []statement.Person) string {
	item := collectionOf(e.find(path...)).items[i]
	who, _ := descend(item, "who")
	if who == nil {
		who = item
	}
	name := who.GetToken().Value
	members := doc.Members([]policy.Name{policy.Name(name)})
	stay := slices.DeleteFunc(slices.Clone(members),
		func(p statement.Person) bool { return slices.Contains(people, p) })
	if len(stay) == len(members) {
		return ""
	}
	if len(stay) > 0 && e.mentions(name) == 1 {
		for _, person := range people {
			e.Leave(person, policy.GroupName(name))
		}
		return ""
	}
	before, after := e.text[e.spanOf(item).start:e.spanOf(who).start], e.text[e.spanOf(who).end:e.spanOf(item).end]
	for _, person := range stay {
		written, list := before+Word(person)+after, e.find(path...)
		if !slices.ContainsFunc(collectionOf(list).items, func(other ast.Node) bool {
			return sameText(other, string(person)) || e.text[e.spanOf(other).start:e.spanOf(other).end] == written
		}) {
			e.add(list, written)
		}
	}
	list := e.find(path...)
	e.removeFirst(list, func(other ast.Node) bool { return other == collectionOf(list).items[i] })
	return name
}

// mentions counts the items of lists that name a group.
func (e *Editor) mentions(group string) (n int) {
	for _, list := range e.listsOfPeople() {
		for _, item := range collectionOf(list).items {
			if names(statement.Person(group))(item) {
				n++
			}
		}
	}
	return n
}
