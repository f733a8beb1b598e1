package policyfile

import (
	"cmp"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile/lint"
	"pim-ssh/broker/statement"
)

// danger ranks the changes between two revisions, so that readers who see only the first few lines see the worst
// changes.
type danger int

const (
	harmless       danger = -1
	changesRoot    danger = 1 // any change to a role that leads to root
	changesControl danger = 2 // a change to admins, brokers, identity providers, break-glass or alerts
	lessOversight  danger = 3 // a role needs fewer approvals or conditions, or now gives root
	opensRoot      danger = 4 // a change that lets users get root without approval
)

// DifferenceForAlert is Difference, optionally with the most dangerous changes first. It leaves out the paths of hooks.
func DifferenceForAlert(old, new *policy.Document, byDanger bool) []string {
	if !byDanger {
		return compare(old, new, inFull).withoutHookPaths()
	}
	c := compare(old, new, ranked)
	slices.SortStableFunc(c.lines, func(a, b string) int { return cmp.Compare(c.dangers[b], c.dangers[a]) })
	return c.withoutHookPaths()
}

// withoutHookPaths returns the lines with each hook's URL cut after the host, because the rest may be a token, and alerts
// are sent to chat and mail.
func (c *changes) withoutHookPaths() []string {
	for _, doc := range []*policy.Document{c.old, c.new} {
		for _, role := range doc.Roles {
			if role.Hook == nil {
				continue
			}
			for i, line := range c.lines {
				c.lines[i] = strings.ReplaceAll(line, role.Hook.URL+", ", origin.FindString(role.Hook.URL)+"/…, ")
			}
		}
	}
	return c.lines
}

var origin = regexp.MustCompile(`^\w+://[^/?]*`)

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

// reducesOversight reports whether a change to this field of a role may let its holders do more without being checked.
func (c roleChange) reducesOversight(key string) bool {
	before, after := c.before, c.after
	if key == "approvals" {
		onlyRaised := before.Approvals
		onlyRaised.Count = after.Approvals.Count
		isStricter := after.Approvals.Count > before.Approvals.Count && reflect.DeepEqual(onlyRaised, after.Approvals)
		return !c.isNew && !before.NeedsNoApproval() && !(isStricter && reflect.DeepEqual(before.And, after.And))
	}
	return !c.isNew && map[string]bool{
		// A condition that the role had is changed or gone.
		"second_factor":   before.Factors != policy.Factors{},
		"reason":          after.ReasonLeast < before.ReasonLeast,
		"approver_reason": before.ApproverReason,
		"ticket":          before.Ticket != "",
		"budget":          before.Budget != policy.Budget{},
		"hours":           before.Hours != nil,
		"networks":        len(before.Networks) > 0,
		"hook":            before.Hook != nil,
		"sign_in":         before.SignIn != "",
		"record":          before.Record != policy.RecordNone && after.Record != policy.RecordRequired,
		"on_finding":      before.OnFinding != policy.OnFindingContinue,
		"on_alert":        len(before.OnAlert) > 0,
		"commands_only":   before.CommandsOnly,
		"review":          before.Review != nil,

		// A way around a condition is new or changed.
		"emergency":      after.Emergency,
		"plain_key":      after.NeedsNoApproval(),
		"fallback":       len(after.Fallback) > 0,
		"trusts":         len(after.Trusts) > 0,
		"passkeys":       after.Passkeys > before.Passkeys,
		"expect_changes": after.ExpectChanges,
	}[key]
}

// addAccess adds a line about new access of a role, and ranks it if that access is the role's first to root.
func (c roleChange) addAccess(access policy.Role, format string, args ...any) {
	c.add(format, args...)
	if c.dangers != nil && lint.GivesRoot(access) && !lint.GivesRoot(c.before) {
		c.rankFrom(len(c.lines)-1, lessOversight)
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
