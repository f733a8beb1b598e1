package policy

import (
	"slices"

	"pim-ssh/broker/statement"
)

// maxSlots limits the approvals that a role may need in total, so that verifying a grant proof takes bounded time.
const maxSlots = 20

// checkQuorum checks that everybody who may request the role can get enough approvals. Nobody can approve their own
// request.
func (c *checker) checkQuorum(path []string, role Role) {
	need := role.Approvals
	if need.None {
		if need.Count != 0 || len(need.From) != 0 || len(role.And) > 0 {
			c.report(path, "must be either none, or count and from")
		}
		if len(role.Fallback) > 0 {
			c.report(beside(path, "fallback"), "has no effect, because the role does not require approval")
		}
		return
	}

	parts := role.ReviewQuorum()
	parts[0].Count = need.Count // ReviewQuorum raises the count to at least 1; validate the original count
	isValid := slices.IsSortedFunc(parts, compareParts)
	if !isValid {
		c.report(path, "parts are out of order")
	}
	for _, part := range parts {
		itemPath := path
		if len(parts) > 1 {
			itemPath = below(path, part.String())
		}
		isValidPart := c.checkPart(itemPath, part)
		isValid = isValid && isValidPart
	}

	isValidFallback := c.checkFallback(beside(path, "fallback"), role)
	if !isValid || !isValidFallback {
		return
	}
	if slots := Slots(parts); slots > maxSlots {
		c.report(below(path, "count"), "requires %d approvals in total, but the limit is %d", slots, maxSlots)
	} else {
		c.checkReachable(path, role, slices.DeleteFunc(parts, Part.hasSSOGroup))
	}
}

func (c *checker) checkPart(path []string, part Part) bool {
	hasValidNames := c.checkNames(below(path, "from"), part.From, c.checkApprover)
	if !hasValidNames {
		return false
	}
	if part.Count < 1 {
		c.report(below(path, "count"), "is %d, but must be at least 1: write approvals: none if the role does not "+
			"require approval",
			part.Count)
		return false
	}
	people := c.doc.FindMembers(part.From, part.Count, anybody)
	if len(people) < part.Count && !part.hasSSOGroup() {
		c.report(below(path, "count"), "is %d, but from covers only %d users, so no request could ever be approved", part.Count,
			len(people))
		return false
	}
	return true
}

// hasSSOGroup reports whether the approvers include an SSO group, whose members the policy cannot count.
func (p Part) hasSSOGroup() bool { return len(DirectoryGroups(p.From)) > 0 }

func (c *checker) checkFallback(path []string, role Role) bool {
	before := len(c.problems)
	for i, f := range role.Fallback {
		itemPath := below(path, f.String())
		if f.After < 1 || f.After >= role.Pending {
			c.report(below(itemPath, "after"), "is %s, but must be at least 1s and less than pending (%s)", duration(f.After),
				duration(role.Pending))
		}
		if i > 0 && role.Fallback[i-1].After >= f.After {
			c.report(below(itemPath, "after"), "is %s, the same as in another fallback: merge them", duration(f.After))
		}
		if len(f.From) == 0 {
			c.report(itemPath, "lists no approvers")
		}
		c.checkNames(below(itemPath, "from"), f.From, c.checkApprover)
	}
	return len(c.problems) == before
}

func anybody(statement.Person) bool { return true }
