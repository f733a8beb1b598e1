package policyfile

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

var plainWord = text.LazyRegexp(`^[a-z_][a-z0-9_.-]*$`)

// keywords are the plain words that some version of YAML does not read as text.
var keywords = strings.Fields("null true false y n yes no on off")

// Word writes a name or key as YAML, in quotes unless it is a plain word.
func Word[T ~string](text T) string {
	if plainWord().MatchString(string(text)) && !slices.Contains(keywords, string(text)) {
		return string(text)
	}
	return strconv.Quote(string(text))
}

// AddPerson adds a user without keys. The account may be empty.
func (e *Editor) AddPerson(person statement.Person, account statement.Account) {
	more := ""
	if account != "" {
		more = ", account: " + Word(account)
	}
	e.add(e.find("people"), fmt.Sprintf("%s: {keys: []%s}", Word(person), more))
}

// SetSubject sets a listed user's subject at an identity provider. The subject may be NoSubject.
func (e *Editor) SetSubject(person statement.Person, issuer statement.IssuerName, subject string) {
	if path := []string{"people", string(person), "subjects"}; e.find(path...) == nil {
		e.Set("{"+Word(issuer)+": "+Word(subject)+"}", path...)
	} else {
		e.Set(Word(subject), append(path, string(issuer))...)
	}
}

// AddKey adds keys to a user, with their comments. Pass all of them at once, because each call parses the file again.
func (e *Editor) AddKey(person statement.Person, keys ...PublicKey) {
	var items []string
	for _, key := range keys {
		items = append(items, Word(strings.TrimSpace(string(key.Key)+" "+key.Comment)))
	}
	if len(items) > 0 {
		e.add(e.find("people", string(person), "keys"), items...)
	}
}

// RemoveKey removes one of a user's keys.
func (e *Editor) RemoveKey(person statement.Person, key statement.Key) {
	e.change(e.find("people", string(person), "keys"), func(item *node) bool {
		written, _ := parseKey(item.Text) // Parse has already validated the key
		return written == key
	})
}

// Join adds a user to a group, and creates the group if necessary.
func (e *Editor) Join(person statement.Person, group policy.GroupName) {
	e.Append(Word(person), "groups", string(group))
}

// Leave removes a user from a group.
func (e *Editor) Leave(person statement.Person, group policy.GroupName) {
	e.change(e.find("groups", string(group)), names(person))
	e.removeUnusedEmptyGroups()
}

// removeUnusedEmptyGroups keeps the file valid after a group has lost its last member.
func (e *Editor) removeUnusedEmptyGroups() {
	groups := e.find("groups")
	var unused []policy.GroupName
	for _, group := range itemsOf(groups) {
		name := policy.GroupName(nameOf(group).Text)
		if len(itemsOf(group.Value)) == 0 && e.mentions(name) == 0 {
			unused = append(unused, name)
		}
	}
	e.change(groups, names(unused...))
}

// RemovePerson removes a user from every list in the file. Accounts, hosts and custodians of the same name are kept.
func (e *Editor) RemovePerson(person statement.Person) {
	for _, list := range listsOfPeople(e.find()) {
		e.change(list, names(person))
	}
	e.removeUnusedEmptyGroups()
	for _, role := range itemsOf(e.find("roles")) {
		settings := role.Value
		// An empty "eligible" or "active" list is invalid, so remove its key. Remove at most one of the two keys,
		// because a role needs the other.
		for _, key := range []string{"eligible", "active"} {
			if list := nodeAt(settings, key); list.Is(yamlfile.List) && len(list.Items) == 0 {
				e.change(settings, names(key))
				break
			}
		}
	}
}

// AddBeside adds a user to every list in which another user appears without date or host limits.
func (e *Editor) AddBeside(person, other statement.Person) {
	isOther := func(item *node) bool {
		isUnlimited := item.Kind == yamlfile.Text || len(itemsOf(item)) == 1 // NAME or {who: NAME}
		return isUnlimited && names(other)(item)
	}
	for _, list := range listsOfPeople(e.find()) {
		items := itemsOf(list)
		if slices.ContainsFunc(items, isOther) && !slices.ContainsFunc(items, names(person)) {
			e.add(list, Word(person))
		}
	}
}

func listsOfPeople(root *node) []*node {
	lists := []*node{nodeAt(root, "people"), nodeAt(root, "stewards", "people"), nodeAt(root, "operators"),
		nodeAt(root, "auditors"), nodeAt(root, "blockers")}
	for _, group := range itemsOf(nodeAt(root, "groups")) {
		lists = append(lists, group.Value)
	}
	return appendRoleLists(lists, nodeAt(root, "roles"))
}

// appendRoleLists appends the lists of users at any depth below a node.
func appendRoleLists(lists []*node, n *node) []*node {
	for _, item := range itemsOf(n) {
		if item.Value.Is(yamlfile.List) && namesPeople(item.Key.Text) {
			lists = append(lists, item.Value)
		}
		lists = appendRoleLists(lists, cmp.Or(item.Value, item))
	}
	return lists
}

// nameOf returns the NAME node of an item that is written as "NAME", "NAME: …" or "{who: NAME, …}".
func nameOf(item *node) *node {
	return cmp.Or(item.Key, nodeAt(item, "who"), item)
}

// names returns a predicate that matches items with one of the wanted names.
func names[T ~string](wanted ...T) func(*node) bool {
	return func(item *node) bool { return slices.Contains(wanted, T(nameOf(item).Text)) }
}
