package policyfile

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// eligibility reports who gains or loses the right to request or approve the role. The policy's groups are expanded to
// their members, while a directory group or workload identity is reported like a single user.
func (c *changes) eligibility(role statement.RoleName) {
	before := c.old.Roles[role]
	after := c.new.Roles[role]
	c.rights(role, "can now request", "can no longer request", right{before.Eligible, before.Dated},
		right{after.Eligible, after.Dated})
	c.rights(role, "is now preapproved for", "is no longer preapproved for", right{nil, before.Active},
		right{nil, after.Active})
	removed, added := c.changedMembers(before.ApproverNames(), after.ApproverNames())
	for _, person := range added {
		c.addRight(person, " can now approve "+string(role))
	}
	for _, person := range removed {
		c.addLoss("%s can no longer approve %s", person, role)
	}
}

// addRight reports that a user gained a right. In the short layout, the user is added to the previous line if that line
// reports the same right.
func (c *changes) addRight(who, right string) {
	right += when(isSignedIn(who), widening)
	if c.short && c.lastRight == right && c.lastRightEnd == len(c.lines) {
		last := &c.lines[len(c.lines)-1]
		*last = strings.TrimSuffix(*last, right) + ", " + who + right
		return
	}
	c.lines = append(c.lines, who+right)
	c.lastRight = right
	c.lastRightEnd = len(c.lines)
}

// right lists who has a right to a role, either without limits or limited to certain dates or hosts.
type right struct {
	names         []policy.Name
	eligibilities []policy.Eligibility
}

// rights reports who gains and who loses one right to a role, such as the right to request it. Gains come first. The
// "now" and "no" arguments are the phrases to print, such as "can now request" and "can no longer request".
func (c *changes) rights(role statement.RoleName, now, no string, before, after right) {
	old := bounds(c.old, before.eligibilities)
	new := bounds(c.new, after.eligibilities)
	removed, added := c.changedMembers(before.names, after.names)
	people := slices.Concat(removed, added, slices.Collect(maps.Keys(old)), slices.Collect(maps.Keys(new)))
	slices.Sort(people)

	var lost []string
	for _, person := range slices.Compact(people) {
		removed, added := removedAndAdded(c.boundsOf(c.old, before.names, old, person),
			c.boundsOf(c.new, after.names, new, person))
		for _, bound := range added {
			c.addRight(person, fmt.Sprintf(" %s %s%s%s", now, role, bound, wasBound(removed)))
		}
		for _, bound := range removed {
			if groups := c.new.PossibleGroups(statement.Person(person), after.names); len(groups) > 0 {
				bound += ", except as a member of " + text.Join(groups, " or ")
			}
			if len(added) == 0 && !c.omitsLosses {
				lost = append(lost, fmt.Sprintf("%s %s %s%s", person, no, role, bound))
			}
		}
	}
	c.lines = append(c.lines, lost...)
}

// boundsOf describes the date and host limits on one user's right to a role. It returns one string for each of the
// user's eligibility entries, such as " until 2026-12-24T12:00:00Z". If any entry has no limits, the others do not
// matter, and the result is a single empty string.
func (c *changes) boundsOf(d *policy.Document, names []policy.Name, bounds map[string][]string,
	person string) []string {
	_, free := slices.BinarySearch(c.members(d, names), person)
	if own := bounds[person]; !free && !slices.Contains(own, "") {
		return own
	}
	return []string{""}
}

// bounds maps each user to the date and host limits of their eligibility entries, as text such as " until
// 2026-12-24T12:00:00Z". An entry without limits appears as "".
func bounds(d *policy.Document, eligibilities []policy.Eligibility) map[string][]string {
	bounds := map[string][]string{}
	for _, e := range eligibilities {
		for _, person := range membersInWords(d, []policy.Name{e.Who}) {
			bounds[person] = append(bounds[person], strings.TrimPrefix(e.String(), string(e.Who)))
		}
	}
	return bounds
}

// membersInWords expands names into listed users, directory groups and workload identities, as sorted text for display.
func membersInWords(d *policy.Document, names []policy.Name) []string {
	words := append(text.Strings(d.Members(names)), signedInNames(d, names, "members of ")...)
	slices.Sort(words)
	return words
}

// isSignedIn reports whether a name from membersInWords stands for an SSO group or a workload identity. Those are
// written with spaces, as in "members of corp:dba", whereas a user's name never has a space.
func isSignedIn(member string) bool { return strings.Contains(member, " ") }

// members expands a list of user and group names with membersInWords. It caches the result, because many roles use the
// same list.
func (c *changes) members(d *policy.Document, names []policy.Name) []string {
	asked := memberKey{d, list(names)}
	people, known := c.memberCache[asked]
	if !known {
		people = membersInWords(d, names)
		c.memberCache[asked] = people
	}
	return people
}

// changedMembers returns the users whom only the old names include, and those whom only the new names include.
func (c *changes) changedMembers(before, after []policy.Name) (removed, added []string) {
	asked := [2]string{list(before), list(after)}
	if both, known := c.changedCache[asked]; known {
		return both[0], both[1]
	}
	old := c.members(c.old, before)
	new := c.members(c.new, after)
	removed = without(old, new)
	added = without(new, old)
	c.changedCache[asked] = [2][]string{removed, added}
	return removed, added
}

// memberKey is the key of changes.memberCache.
type memberKey struct {
	doc   *policy.Document
	names string
}

// wasBound returns a ", was …" suffix that describes the previous limits on a user's right.
func wasBound(removed []string) string {
	var words []string
	for _, bound := range removed {
		words = append(words, strings.TrimPrefix(bound, " "))
	}
	if slices.Contains(words, "") {
		return ", was unrestricted"
	}
	return was(strings.Join(words, " and "))
}

// describeEligible lists who may request the role, without expanding groups.
func describeEligible(r policy.Role) string {
	words := text.Strings(r.Eligible)
	for _, e := range r.Dated {
		words = append(words, e.String())
	}
	for _, e := range r.Active {
		words = append(words, e.String()+" without approval")
	}
	return strings.Join(words, ", ")
}
