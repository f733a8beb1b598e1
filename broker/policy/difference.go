package policy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/statement"
)

// Difference describes the changes from old to new, one line for each, in a fixed order. The effect on people comes
// first ("bob can no longer approve db-admin"), then the changed fields. Revision and previous are left out, because
// they always change. A nil or zero document means "no policy yet".
func Difference(old, new *Document) []string {
	if old == nil {
		old = &Document{}
	}
	if new == nil {
		new = &Document{}
	}
	c := &changes{old: old, new: new, memberCache: map[memberKey][]statement.Person{},
		changedCache: map[[2]string][2][]statement.Person{}}
	if old.Expires != new.Expires && new.Expires != 0 {
		c.add("the policy expires %s%s", new.Expires, was(old.Expires.String()))
	}
	c.people()
	for _, group := range keysOfBoth(old.Groups, new.Groups) {
		c.group(group)
	}
	c.office("a steward", old.Stewards.People, new.Stewards.People)
	if old.Stewards.Threshold != new.Stewards.Threshold {
		c.add("%s must sign a revision%s", count(new.Stewards.Threshold, "steward"),
			was(number(old.Stewards.Threshold)))
	}
	c.office("an operator", old.Operators, new.Operators)
	c.pins()
	c.office("an auditor", old.Auditors, new.Auditors)
	for _, broker := range keysOfBoth(old.Brokers, new.Brokers) {
		c.broker(broker)
	}
	c.console()
	c.breakglass()
	c.alerts()
	for _, role := range keysOfBoth(old.Roles, new.Roles) {
		c.role(role)
	}
	return c.lines
}

// changes collects the lines of one Difference.
type changes struct {
	old, new     *Document
	lines        []string
	memberCache  map[memberKey][]statement.Person
	changedCache map[[2]string][2][]statement.Person
}

func (c *changes) add(format string, args ...any) {
	c.lines = append(c.lines, fmt.Sprintf(format, args...))
}

func (c *changes) people() {
	for _, person := range keysOfBoth(c.old.People, c.new.People) {
		before, known := c.old.People[person]
		after, stays := c.new.People[person]
		switch {
		case !known:
			c.add("%s is new, with the account %s", person, after.Account)
		case !stays:
			c.add("%s is gone, with the account %s", person, before.Account)
		case before.Account != after.Account:
			c.add("%s has the account %s%s", person, after.Account, was(string(before.Account)))
		}
		removed, added := removedAndAdded(before.Keys, after.Keys)
		for _, key := range added {
			c.add("%s signs with the key %s", person, describeKey(key))
		}
		for _, key := range removed {
			c.add("%s no longer signs with the key %s", person, describeKey(key))
		}
	}
}

func (c *changes) group(group GroupName) {
	before, known := c.old.Groups[group]
	after, stays := c.new.Groups[group]
	if !known {
		c.add("group %s is new", group)
	}
	if !stays {
		c.add("group %s is gone", group)
	}
	removed, added := removedAndAdded(before, after)
	for _, person := range added {
		c.add("%s joins group %s", person, group)
	}
	for _, person := range removed {
		c.add("%s leaves group %s", person, group)
	}
}

func (c *changes) office(office string, before, after []statement.Person) {
	removed, added := removedAndAdded(before, after)
	for _, person := range added {
		c.add("%s becomes %s", person, office)
	}
	for _, person := range removed {
		c.add("%s is no longer %s", person, office)
	}
}

func (c *changes) broker(name statement.BrokerName) {
	before, known := c.old.Brokers[name]
	after, stays := c.new.Brokers[name]
	if !known {
		c.add("broker %s is new", name)
	}
	if !stays {
		c.add("broker %s is gone, and its certificates with it", name)
		return
	}
	if before.Address != after.Address {
		c.add("broker %s is at %s%s", name, after.Address, was(before.Address))
	}
	if before.Identity != after.Identity {
		c.add("broker %s identifies with %s%s", name, describeKey(after.Identity), was(describeKey(before.Identity)))
	}
	if before.CA != after.CA {
		c.add("broker %s signs certificates with %s%s", name, describeKey(after.CA), was(describeKey(before.CA)))
	}
	if before.Log != after.Log {
		c.add("broker %s signs the record with %s%s", name, describeKey(after.Log), was(describeKey(before.Log)))
	}
}

// removedAndAdded returns the members that only before has, and those that only after has, both sorted.
func removedAndAdded[T cmp.Ordered](before, after []T) (removed, added []T) {
	before, after = slices.Sorted(slices.Values(before)), slices.Sorted(slices.Values(after))
	return without(before, after), without(after, before)
}

// without returns the members of one sorted list that the other does not have, each once.
func without[T cmp.Ordered](list, other []T) []T {
	left := slices.DeleteFunc(slices.Clone(list), func(t T) bool {
		_, held := slices.BinarySearch(other, t)
		return held
	})
	return slices.Compact(left)
}

// keysOfBoth returns the keys of both maps, sorted.
func keysOfBoth[K cmp.Ordered, V any](old, new map[K]V) []K {
	return slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(slices.Collect(maps.Keys(old)),
		maps.Keys(new)))))
}

// was is the end of a line: the value before the change, if there was one.
func was(before string) string {
	if before == "" {
		return ""
	}
	return ", was " + before
}

func number(n int) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprint(n)
}

func count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// describeKey returns fingerprint and type, as ssh-keygen -l prints them; "" for no key.
func describeKey(key statement.Key) string {
	if key == "" {
		return ""
	}
	return key.Fingerprint() + " (" + key.Type() + ")"
}

func list[T ~string](members []T) string {
	words := make([]string, len(members))
	for i, member := range members {
		words[i] = string(member)
	}
	return strings.Join(words, ", ")
}
