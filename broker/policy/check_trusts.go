package policy

import (
	"maps"
	"slices"

	"pim-ssh/broker/statement"
)

// This file checks roles that trust an identity provider to say who a user is.

// checkRequester checks the name of a requester: a user, a group, an SSO group or a workload identity.
func (c *checker) checkRequester(path []string, name Name) bool {
	_, isMachine := c.doc.Machines[statement.Person(name)]
	return isMachine || c.checkApprover(path, name)
}

// checkApprover checks the name of an approver: a user, a group or an SSO group.
func (c *checker) checkApprover(path []string, name Name) bool {
	if _, inDirectory := name.Issuer(); inDirectory {
		return c.checkDirectoryGroup(path, name)
	}
	if _, isMachine := c.doc.Machines[statement.Person(name)]; isMachine {
		c.report(path, "%s is a workload identity, and workload identities cannot approve", name)
		return false
	}
	return c.checkName(path, name)
}

// checkTrusts refuses a role that a compromised identity provider could obtain alone, unless the role's "trusts"
// setting lists that provider.
func (c *checker) checkTrusts(path []string, role Role) {
	c.checkSet(path, role.Trusts)
	for _, issuer := range role.Trusts {
		if _, known := c.doc.Issuers[issuer]; !known {
			c.report(below(path, string(issuer)), "%q is not listed under issuers", issuer)
		}
	}

	exposure := c.doc.Exposure(roleAt(path))
	for _, issuer := range slices.Sorted(maps.Keys(exposure)) {
		if exposure[issuer].Opens && !slices.Contains(role.Trusts, issuer) {
			c.report(path, "anyone who controls %s could obtain this role alone: require approval from users listed "+
				"in the policy, or accept the risk with trusts: [%s]",
				issuer, issuer)
		}
	}

	if len(exposure) > 0 {
		c.checkDistinctUsers(beside(path, "approvals"), role)
		c.checkSSORequesters(path, role)
		c.checkSignedInFactor(beside(path, "second_factor"), role.Factors.Ask, role.RequesterNames())
		c.checkSignedInFactor(beside(path, "second_factor"), role.Factors.Approve, role.ApproverNames())
	}
}

// checkDistinctUsers refuses a role in which one user could act as two: once through SSO, and once with a listed key or
// through another identity provider. They could then approve twice, or approve their own request.
func (c *checker) checkDistinctUsers(path []string, role Role) {
	hasSSOApprovers := len(issuersOfGroups(role.ApproverNames())) > 0
	listed := role.ApproverNames()
	if hasSSOApprovers {
		listed = append(listed, role.RequesterNames()...)
	}
	issuers := issuersOfGroups(append(role.ApproverNames(), role.RequesterNames()...))
	if hasSSOApprovers && len(issuers) > 1 {
		c.report(path, "a user who has an account at both %s and %s would count twice: use groups of only one "+
			"identity provider", issuers[0],
			issuers[1])
	}

	for _, issuer := range issuers {
		lacksSubject := func(p statement.Person) bool { return c.doc.LacksSubject(p, issuer) }
		withoutSubject := c.doc.FindMembers(listed, 5, lacksSubject)
		if len(withoutSubject) > 0 {
			c.report(path, "%s could also log in at %s and would then count twice: add subjects: {%s: …} to each "+
				"user, or {%s: none} if they have no account there",
				list(withoutSubject), issuer, issuer, issuer)
		}
	}
}

// checkSSORequesters refuses role settings that the role's SSO users or workload identities could never use or satisfy.
func (c *checker) checkSSORequesters(path []string, role Role) {
	needsAccount := role.RaisesOwnAccount()
	for _, name := range role.AskerNames() {
		issuer, inDirectory := name.Issuer()
		_, isMachine := c.doc.Machines[statement.Person(name)]
		eligible := beside(path, "eligible")
		switch {
		case needsAccount && isMachine:
			c.report(eligible, "workload identity %s has no own account for sudo or groups: set sudo_from, or give "+
				"it a separate role", name)
		case needsAccount && inDirectory && c.doc.Issuers[issuer].Groups != "" && c.doc.Issuers[issuer].Account == "":
			c.report(eligible, "members of %s have no own account for sudo or groups: set account for %s under issuers", name, issuer)
		}
	}

	if groups := DirectoryGroups(role.RequesterNames()); len(groups) > 0 && role.NeedsTouch() {
		c.report(beside(path, "approvals"), "a role without approval requires a security key that is listed in the "+
			"policy, and members of %s have none: set second_factor: sign-in, or plain_key: true", groups[0])
	}
}

// issuersOfGroups returns the identity providers of the SSO groups among the names, sorted.
func issuersOfGroups(names []Name) []statement.IssuerName {
	var issuers []statement.IssuerName
	for _, group := range DirectoryGroups(names) {
		issuer, _ := group.Issuer()
		issuers = append(issuers, issuer)
	}
	return slices.Compact(sorted(issuers))
}
