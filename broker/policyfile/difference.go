package policyfile

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"pim-ssh/broker/lib/agekey"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Difference describes the changes from old to new, one line for each, in a fixed order. The effect on users comes
// first ("bob can no longer approve db-admin"), then the changed fields. The revision and previous fields are left out,
// because they always change. A nil or zero document means "no policy yet".
func Difference(old, new *policy.Document) []string {
	return compare(old, new, inFull).lines
}

// ShortDifference is a compact form of Difference, for display in a terminal. Users who get the same right to a role
// share a line, and a new role's default durations are left out.
//
// It also returns a summary. The summary names the roles that changed, and gives only the number of other changes. The
// policy's new expiry date is not counted as a change.
func ShortDifference(old, new *policy.Document) (lines, summary []string) {
	c := compare(old, new, shortened)
	for _, verb := range lists.SortedKeys(c.roles) {
		summary = append(summary, fmt.Sprintf("%s %s: %s", verb, text.Count(len(c.roles[verb]), "role"), list(c.roles[verb])))
	}
	if others := len(c.lines) - c.summarised; others > 0 {
		summary = append(summary, text.Count(others, "change")+" to users, groups or settings; see above")
	}
	return c.lines, summary
}

// DifferenceWithoutLosses is Difference without the lines in which somebody only loses access: removed users, keys,
// memberships and rights.
func DifferenceWithoutLosses(old, new *policy.Document) []string {
	return compare(old, new, withoutLosses).lines
}

// layout says how a difference will be shown.
type layout int

const (
	inFull layout = iota
	shortened
	withoutLosses
	ranked // like inFull, but with the most dangerous change first
)

func compare(old, new *policy.Document, how layout) *changes {
	if old == nil {
		old = &policy.Document{}
	}
	if new == nil {
		new = &policy.Document{}
	}

	c := &changes{old: old, new: new, short: how == shortened, omitsLosses: how == withoutLosses,
		roles: map[string][]statement.RoleName{}, memberCache: map[memberKey][]string{},
		changedCache: map[[2]string][2][]string{}, fields: fieldsInOrder(diffOrder)}
	if how == ranked {
		c.dangers = map[string]danger{}
	}

	if new.Stops != "" && new.Revision == old.Revision+1 {
		c.add("none: it stops the waiting revision %s", new.Stops)
	}
	if c.short {
		defer c.expiry() // almost every revision changes it, so a signer should first see what else changes
	} else {
		c.expiry()
	}

	c.people()
	for _, group := range lists.KeysOfBoth(old.Groups, new.Groups) {
		c.group(group)
	}

	firstOfAdmins := len(c.lines)
	c.office("a steward", old.Stewards.People, new.Stewards.People)
	if old.Stewards.Threshold != new.Stewards.Threshold {
		c.add("%s must sign a revision%s", text.Count(new.Stewards.Threshold, "steward"),
			was(when(old.Stewards.Threshold != 0, strconv.Itoa(old.Stewards.Threshold))))
	}
	c.adminFactor("stewards", old.Stewards.SecondFactor, new.Stewards.SecondFactor)
	c.delay()
	c.office("an operator", old.Operators, new.Operators)
	c.adminFactor("operators", old.OperatorSecondFactor, new.OperatorSecondFactor)
	c.pins()
	c.office("an auditor", old.Auditors, new.Auditors)
	c.office("a blocker, which can block any user except stewards and custodians", old.Blockers, new.Blockers)
	c.issuers()
	for _, broker := range lists.KeysOfBoth(old.Brokers, new.Brokers) {
		c.broker(broker)
	}
	c.console()
	c.breakglass()
	c.alerts()
	c.rankFrom(firstOfAdmins, changesControl)

	c.listedKeysOnly()
	c.recordings()
	c.page()
	c.dailyBudget()
	c.archive()
	c.pools()
	c.hostLabels()
	c.hostAddresses()

	for _, role := range lists.KeysOfBoth(old.Roles, new.Roles) {
		start := len(c.lines)
		verb := c.role(role)
		c.rankRole(start, role, changesRoot)
		if len(c.lines) > start {
			c.roles[verb] = append(c.roles[verb], role)
			c.summarised += len(c.lines) - start
		}
	}

	c.descriptions() // descriptions come last, because an alert shows only the first few lines
	return c
}

func (c *changes) expiry() {
	if c.old.Expires != c.new.Expires && c.new.Expires != 0 {
		c.add("the policy expires %s%s", c.new.Expires, was(c.old.Expires.String()))
		c.summarised++
		c.rankFrom(len(c.lines)-1, harmless)
	}
}

// changes collects the lines of one Difference.
type changes struct {
	old, new     *policy.Document
	lines        []string
	dangers      map[string]danger // maps each line to its danger level; nil unless lines are to be sorted by danger
	fields       []roleField
	memberCache  map[memberKey][]string
	changedCache map[[2]string][2][]string

	short       bool
	omitsLosses bool
	roles       map[string][]statement.RoleName // changed roles, keyed by "adds", "removes" or "affects"
	// How many lines are about roles or the expiry date; the summary counts only the other lines.
	summarised int

	lastRight    string // the text that addRight last wrote after a user's name, such as " can now request db-admin"
	lastRightEnd int    // len(lines) just after lastRight was added
}

func (c *changes) add(format string, args ...any) {
	c.lines = append(c.lines, fmt.Sprintf(format, args...))
}

// addLoss adds a line in which somebody loses access, and nobody gains any.
func (c *changes) addLoss(format string, args ...any) {
	if !c.omitsLosses {
		c.add(format, args...)
	}
}

func (c *changes) people() {
	for _, person := range lists.KeysOfBoth(c.old.People, c.new.People) {
		before, known := c.old.People[person]
		after, stays := c.new.People[person]
		start := len(c.lines)
		switch {
		case !known && after.Account == "":
			c.add("%s is new, without an account", person)
		case !stays && before.Account == "":
			c.addLoss("%s is removed", person)
		case stays && before.Account != "" && after.Account == "":
			c.add("%s no longer has the account %s", person, before.Account)
		case !known:
			c.add("%s is new, with the account %s%s", person, after.Account, loginNote(after.Account))
		case !stays:
			c.addLoss("%s is removed, with the account %s", person, before.Account)
		case before.Account != after.Account:
			c.add("%s has the account %s%s%s", person, after.Account, loginNote(after.Account), was(string(before.Account)))
		}

		removed, added := removedAndAdded(before.Keys, after.Keys)
		for _, key := range added {
			c.add("%s signs with the key %s", person, describeKey(key))
		}
		for _, key := range removed {
			c.addLoss("%s no longer signs with the key %s", person, describeKey(key))
		}
		c.passkeys(person)
		c.subjects(person)
		if known {
			c.rankUser(start, person)
		}
	}
}

func (c *changes) group(group policy.GroupName) {
	before, known := c.old.Groups[group]
	after, stays := c.new.Groups[group]
	if !known {
		c.add("group %s is new", group)
	}
	if !stays {
		c.addLoss("group %s is removed", group)
	}

	removed, added := removedAndAdded(before, after)
	for _, person := range added {
		c.add("%s joins group %s", person, group)
	}
	for _, person := range removed {
		c.addLoss("%s leaves group %s", person, group)
	}
}

func (c *changes) office(office string, before, after []statement.Person) {
	removed, added := removedAndAdded(before, after)
	for _, person := range added {
		c.add("%s becomes %s", person, office)
	}
	for _, person := range removed {
		c.addLoss("%s is no longer %s", person, office)
	}
}

// delay reports a change in how long later revisions wait before they take effect.
func (c *changes) delay() {
	before := c.old.Stewards.Delay
	after := c.new.Stewards.Delay
	switch {
	case before == after:
	case after == 0:
		c.add("later revisions take effect immediately, and no steward can stop them; the delay was %s", duration(before))
	default:
		c.add("later revisions wait %s, during which any steward can stop them%s", duration(after),
			was(when(before != 0, duration(before))))
	}
}

func (c *changes) broker(name statement.BrokerName) {
	before, known := c.old.Brokers[name]
	after, stays := c.new.Brokers[name]
	if !known {
		c.add("broker %s is new", name)
	}
	if !stays {
		c.add("broker %s is removed, and hosts no longer accept its certificates", name)
		return
	}

	if before.Address != after.Address {
		c.add("broker %s is at %s%s", name, after.Address, was(before.Address))
	}
	if before.Identity != after.Identity {
		c.add("broker %s has the identity key %s%s", name, describeKey(after.Identity), was(describeKey(before.Identity)))
	}
	if before.CA != after.CA {
		c.add("broker %s signs certificates with %s%s", name, describeKey(after.CA), was(describeKey(before.CA)))
	}
	if before.Log != after.Log {
		c.add("broker %s signs the audit log with %s%s", name, describeKey(after.Log), was(describeKey(before.Log)))
	}
	if before.Seal != after.Seal && after.Seal != "" {
		c.add("broker %s decrypts TOTP secrets and restore files with %s%s", name, agekey.Short(after.Seal),
			was(agekey.Short(before.Seal)))
	}
}

// removedAndAdded compares two lists, and returns the removed and the added members, both sorted.
func removedAndAdded[T cmp.Ordered](before, after []T) (removed, added []T) {
	return without(before, after), without(after, before)
}

// without returns the members of one list that the other does not have, sorted and each once.
func without[T cmp.Ordered](list, other []T) []T {
	return lists.SortedSet(lists.Without(list, other...))
}

// was returns the suffix ", was X" for a changed value, or "" if there was no earlier value.
func was(before string) string {
	if before == "" {
		return ""
	}
	return ", was " + before
}

// describeKey returns fingerprint and type, as ssh-keygen -l prints them; "" for no key.
func describeKey(key statement.Key) string {
	if key == "" {
		return ""
	}
	return key.Fingerprint() + " (" + key.Type() + ")"
}

// console reports a change in whether root's password works on the console.
func (c *changes) console() {
	before := c.old.Console
	after := c.new.Console
	switch {
	case before == after:
	case after == policy.ConsoleOpens:
		c.add("root's password works on the console of every enforcing host, and using it raises an alert")
	case after == policy.ConsoleRefuses:
		c.add("root's password no longer works on the console of any enforcing host")
	default:
		c.add("the console is %q", after)
	}
}

// breakglass reports changes to the custodians and the other break-glass settings.
func (c *changes) breakglass() {
	before := c.old.Breakglass
	after := c.new.Breakglass
	switch {
	case before == nil && after == nil:
		return
	case after == nil:
		c.add("break-glass is removed: custodians can no longer log in")
		return
	case before == nil:
		c.add("break-glass is new: custodians can log in when nothing else works")
		before = &policy.Breakglass{}
	}

	for _, name := range lists.KeysOfBoth(before.Custodians, after.Custodians) {
		c.custodian(name, before.Custodians[name], after.Custodians[name])
	}

	if before.Needed != after.Needed || len(before.Custodians) != len(after.Custodians) {
		c.add("break-glass requires %d of %s%s", after.Needed, text.Count(len(after.Custodians), "custodian"),
			was(custodianQuorum(before)))
	}
	if before.Longest != after.Longest {
		c.add("a break-glass session lasts at most %s%s", duration(after.Longest), was(duration(before.Longest)))
	}
	if before.Delay != after.Delay {
		c.add("a revision signed by custodians instead of stewards takes effect after %s%s", duration(after.Delay),
			was(duration(before.Delay)))
	}
}

func (c *changes) custodian(name policy.CustodianName, before, after statement.Key) {
	_, known := c.old.Custodians()[name]
	_, stays := c.new.Custodians()[name]
	switch {
	case !stays:
		c.add("%s is no longer a custodian, with the key %s", name, describeKey(before))
	case !known:
		c.add("%s becomes a custodian, with the key %s%s", name, describeKey(after), c.formerOwner(after))
	case before != after:
		c.add("custodian %s has the key %s%s%s", name, describeKey(after), was(describeKey(before)),
			c.formerOwner(after))
	}
}

// formerOwner returns a warning if a new break-glass key was a user's everyday key in the old revision. Break-glass
// keys should be kept offline, but an everyday key has been on a machine that is online.
func (c *changes) formerOwner(key statement.Key) string {
	if person, held := c.old.KeyOwner(key); held {
		return fmt.Sprintf("; until now %s used it for daily work", person)
	}
	return ""
}

func custodianQuorum(b *policy.Breakglass) string {
	if len(b.Custodians) == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d", b.Needed, len(b.Custodians))
}

// pins reports changes to Document.Pins, where stewards list which host enrolments and removals from an operator's key
// are genuine. It reports only new and changed lists. Dropping a list is not a change, because a list stays in force
// even if later revisions omit it.
func (c *changes) pins() {
	for _, key := range lists.SortedKeys(c.new.Pins) {
		if old, had := c.old.Pins[key]; !had || !slices.Equal(old, c.new.Pins[key]) {
			format := "the former operator's key %s is pinned: only the %d listed host enrolments and removals remain valid"
			if c.new.OperatorKey(key) {
				format = "the operator's key %s is pinned: without MFA, only the %d listed host enrolments and removals remain valid"
			}
			c.add(format, describeKey(key), len(c.new.Pins[key]))
		}
	}
}

func (c *changes) alerts() {
	for _, rule := range lists.KeysOfBoth(c.old.Alerts, c.new.Alerts) {
		describe := func(d *policy.Document) string {
			set := d.Alert(rule)
			return fmt.Sprintf("%s, with the threshold %s", set.Severity, rule.ThresholdText(set.Threshold))
		}
		switch {
		case c.old.Alerts[rule] == c.new.Alerts[rule]:
		case describe(c.old) == describe(c.new):
			c.add("the alert %s is %s", rule, describe(c.new))
		default:
			c.add("the alert %s is %s%s", rule, describe(c.new), was(describe(c.old)))
		}
	}
}
