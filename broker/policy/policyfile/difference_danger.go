package policyfile

import (
	"cmp"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/lint"
	"pim-ssh/broker/statement"
)

// danger ranks the changes between two revisions, so that readers who see only the first few lines see the worst
// changes.
type danger int

const (
	harmless       danger = -1
	changesRoot    danger = 1 // any change to a role that leads to root
	changesControl danger = 2 // a change to admins, brokers, identity providers, break-glass or alerts
	opensRoot      danger = 3 // a change that lets users get root without approval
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

// rankFrom gives the danger level d to every line from the index start on. A line that already has a level keeps it.
func (c *changes) rankFrom(start int, d danger) {
	if !c.needsRank(start) {
		return
	}
	for _, line := range c.lines[start:] {
		c.dangers[line] = cmp.Or(c.dangers[line], d)
	}
}

// rankRole assigns a danger level to the lines about a role, if that role leads to root.
func (c *changes) rankRole(start int, name statement.RoleName, d danger) {
	if c.needsRank(start) && lint.RiskOf(c.new, name).Level == lint.High {
		c.rankFrom(start, d)
	}
}

// rankUser marks the lines about a user as dangerous if the user is an admin, because whoever holds an admin's new key
// can act as that admin.
func (c *changes) rankUser(start int, user statement.Person) {
	if c.needsRank(start) && (c.new.Steward(user) || c.new.MayBe(statement.Operator, user) || c.new.MayBe(statement.Auditor, user)) {
		c.rankFrom(start, changesControl)
	}
}

func (c *changes) needsRank(start int) bool { return c.dangers != nil && start < len(c.lines) }
