package policy

import (
	"maps"
	"slices"

	"pim-ssh/broker/policy/shellescape"
	"pim-ssh/broker/statement"
)

// Warnings lists what is allowed but probably a mistake: a role that undoes another's rules, commands that give more
// than they seem to, quorums of one person, eligibility that has ended. The document must pass Check.
func (d *Document) Warnings(now statement.Time) Problems {
	c := newChecker(d)
	c.warnStewards()
	c.warnBreakglass()
	for _, name := range slices.Sorted(maps.Keys(d.Roles)) {
		path, role := at("roles", string(name)), c.doc.Roles[name]
		c.warnNoApproval(path, role)
		c.warnUnixGroups(path, role)
		if slices.Contains(role.Permit, AgentForwarding) {
			c.report(below(path, "permit"),
				"root on a host can use a forwarded ssh-agent to ask and approve as its person")
		}
		c.warnFewApprovers(path, role)
		c.warnSecurityKeys(path, role)
		c.warnEnded(path, role, now)
		c.warnSudoFrom(below(path, "sudo_from"), role)
		for _, rule := range role.Sudo {
			c.warnCommands(below(path, "sudo", string(rule.As), "commands"), rule)
		}
	}
	c.warnWeakerRoles()
	return c.problems
}

// warnStewards warns if one steward can change the policy alone, or if one lost key prevents every change.
func (c *checker) warnStewards() {
	stewards := c.doc.Stewards
	switch path := at("stewards", "threshold"); {
	case stewards.Threshold == 1:
		c.report(path, "is 1: whoever steals one key can change every rule; with 2 they need two people's keys")
	case stewards.Threshold == len(stewards.People):
		c.report(path, "is everybody: when one of them is gone, nobody can change the policy again")
	}
}

// shortDelay is too short for stewards to notice a revision of the custodians.
const shortDelay statement.Seconds = 15 * 60

// warnBreakglass warns if nobody, or only all custodians together, can get in when nothing else works.
func (c *checker) warnBreakglass() {
	b, path := c.doc.Breakglass, at("breakglass")
	switch {
	case b == nil && c.doc.Console == ConsoleRefuses:
		c.report(path,
			"is missing, and console refuses root: when brokers, policy or agents fail, a host that enforces has no way in at all; name custodians")
		return
	case b == nil:
		return // no policy of 0.1.0 has the section, and `policy check --strict` must not fail in existing scripts
	case b.Needed == len(b.Custodians):
		c.report(below(path, "needed"), "is everybody: one lost key locks all of them out; name one more custodian")
	}
	if b.Delay < shortDelay {
		c.report(below(path, "delay"), "is short: custodians can replace the stewards before the stewards notice")
	}
}

// warnNoApproval warns of roles that open for one signature.
func (c *checker) warnNoApproval(path []string, role Role) {
	switch {
	case role.PlainKey && role.Emergency:
		c.report(below(path, "plain_key"), "lets anybody with a copy of one person's key file open an emergency role")
	case role.PlainKey:
		c.report(below(path, "plain_key"),
			"lets anybody with a copy of one person's key file open this role, without approval or touch")
	}
	for _, e := range role.Active {
		c.report(below(path, "active", e.String()),
			"needs neither approval nor second factor: an exception that pim-ssh standing lists")
	}
}

// warnFewApprovers warns of quorums that need one particular person.
func (c *checker) warnFewApprovers(path []string, role Role) {
	if len(role.Fallback) > 0 {
		return
	}
	parts := role.ReviewQuorum()
	for _, part := range parts {
		one := below(path, "approvals")
		if len(parts) > 1 {
			one = below(one, part.String())
		}
		people := c.doc.findMembers(part.From, part.Count+1, anybody)
		switch {
		case len(people) == 1:
			c.report(below(one, "from"),
				"is %s alone: nobody can answer when %s is away; name a second person, or a fallback", people[0],
				people[0])
		case len(people) <= part.Count:
			c.report(below(one, "from"), "needs every one of %s: name more people, or a fallback", list(people))
		}
	}
}

// warnSecurityKeys warns of people who may ask or approve only with a security key and have none.
func (c *checker) warnSecurityKeys(path []string, role Role) {
	askers := slices.Clone(role.Eligible)
	for _, e := range role.Dated {
		askers = append(askers, e.Who)
	}
	if role.Factors.Ask == SecurityKey || role.NeedsTouch() {
		c.warnWithoutSecurityKey(below(path, "eligible"), askers, "ask")
	}
	if role.Factors.Approve == SecurityKey {
		c.warnWithoutSecurityKey(below(path, "approvals"), role.deciders(), "approve")
	}
}

func (c *checker) warnWithoutSecurityKey(path []string, names []Name, what string) {
	const most = 3 // names in one warning
	people := c.doc.findMembers(names, most+1, func(person statement.Person) bool {
		return !c.doc.hasSecurityKey(person)
	})
	switch {
	case len(people) > most:
		c.report(path, "needs security keys, and %s and others have none: they cannot %s", list(people[:most]), what)
	case len(people) > 0:
		c.report(path, "needs security keys, and %s without one cannot %s", list(people), what)
	}
}

// warnEnded warns of eligibility that has ended, and of entries that another entry already covers.
func (c *checker) warnEnded(path []string, role Role, now statement.Time) {
	over := 0
	for i, e := range append(slices.Clone(role.Dated), role.Active...) {
		one := below(path, "eligible", e.String())
		if i >= len(role.Dated) {
			one[len(path)] = "active"
		}
		if e.Until != 0 && e.Until <= now {
			over++
			c.report(one, "ended: remove it")
		} else if i < len(role.Dated) && slices.Contains(role.Eligible, e.Who) {
			c.report(one, "changes nothing: %s is eligible without it", e.Who)
		}
	}
	if over > 0 && len(role.Eligible) == 0 && over == len(role.Dated)+len(role.Active) {
		c.report(below(path, "eligible"), "names nobody who may still ask: nobody can get this role any more")
	}
}

// warnCommands warns of commands that give more than their name says.
func (c *checker) warnCommands(at []string, rule SudoRule) {
	for _, command := range rule.Commands {
		if command == All && rule.As == "root" {
			c.report(below(at, string(All)),
				"is everything: its holder is root for the window, and can change the host for good")
		}
		if why := shellescape.Reason(string(command)); why != "" {
			c.report(below(at, string(command)), "is as good as ALL as %s: %s", rule.As, why)
		}
	}
}
