package policyfile

import (
	"cmp"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/lint"
	"pim-ssh/broker/statement"
)

// danger orders the lines of a difference for readers who see only the first few.
type danger int

const (
	harmless       danger = -1
	changesRoot    danger = 1 // any change to a role that leads to root
	changesControl danger = 2 // a change to admins, brokers, identity providers, break-glass or alerts
	opensRoot      danger = 3 // root without approval
)

// DifferenceForAlert is Difference, optionally with the most dangerous changes first.
func DifferenceForAlert(old, new *policy.Document, byDanger bool) []string {
	if !byDanger {
		return Difference(old, new)
	}
	c := compare(old, new, ranked)
	slices.SortStableFunc(c.lines, func(a, b string) int { return cmp.Compare(c.dangers[b], c.dangers[a]) })
	return c.lines
}

// rankFrom ranks the lines from an index on, unless they already have a rank.
func (c *changes) rankFrom(start int, d danger) {
	if !c.needsRank(start) {
		return
	}
	for _, line := range c.lines[start:] {
		c.dangers[line] = cmp.Or(c.dangers[line], d)
	}
}

// rankRole is rankFrom for the lines of a role, if that role leads to root.
func (c *changes) rankRole(start int, name statement.RoleName, d danger) {
	if c.needsRank(start) && lint.RiskOf(c.new, name).Level == lint.High {
		c.rankFrom(start, d)
	}
}

// rankUser ranks the lines of a user who is an admin: whoever holds an admin's new key is that admin.
func (c *changes) rankUser(start int, user statement.Person) {
	if c.needsRank(start) && (c.new.Steward(user) || c.new.MayBe(statement.Operator, user) || c.new.MayBe(statement.Auditor, user)) {
		c.rankFrom(start, changesControl)
	}
}

func (c *changes) needsRank(start int) bool { return c.dangers != nil && start < len(c.lines) }
