package policy

import (
	"maps"
	"slices"

	"pim-ssh/broker/statement"
)

// checkSudoFrom validates sudo_from, the shared login account from which a role's holders run sudo.
//
// Two roles that use the same such account on the same host must have identical sudo rules. To sudo, the holders of
// both roles are the same user, so it would let each use the other role's rules. Our PAM check cannot prevent that,
// because it is not told which rule sudo chose.
func (c *checker) checkSudoFrom(path []string, role Role) {
	switch {
	case role.SudoFrom == "":
		return
	case len(role.Sudo) == 0:
		c.report(path, "has no effect, because the role has no sudo: add sudo rules, or remove sudo_from")
	case role.SudoFrom == "root":
		c.report(path, "is root, which does not need sudo: remove sudo_from")
	case !slices.Contains(role.Accounts, role.SudoFrom):
		c.report(path, "%s is not among the role's accounts: add it there", role.SudoFrom)
	}

	sameRule := func(a, b SudoRule) bool { return a.As == b.As && slices.Equal(a.Commands, b.Commands) }
	for _, otherName := range c.doc.RolesGiving(role.SudoFrom, role.Hosts) {
		other := c.doc.Roles[otherName]
		isEarlier := otherName < roleAt(path) // so that only one role of a pair reports the conflict
		if isEarlier && other.SudoFrom == role.SudoFrom && !slices.EqualFunc(role.Sudo, other.Sudo, sameRule) {
			c.report(path, "%s gives %s different sudo rules on some of the same hosts, and sudo cannot tell the "+
				"users of the two roles apart: give both roles the same rules, or different accounts", otherName, role.SudoFrom)
			return
		}
	}
}

// RolesGiving returns the roles that allow logging in to an account, or running commands as that account with sudo. It
// considers only roles whose hosts may overlap with the given hosts. The result is sorted.
func (d *Document) RolesGiving(account statement.Account, hosts Selector) []statement.RoleName {
	runsAs := func(rule SudoRule) bool { return rule.As == account }
	found := map[statement.RoleName]bool{}
	for name, other := range d.Roles {
		givesAccount := slices.Contains(other.Accounts, account) || slices.ContainsFunc(other.Sudo, runsAs)
		if givesAccount && hosts.MayOverlap(other.Hosts) {
			found[name] = true
		}
	}
	return slices.Sorted(maps.Keys(found))
}
