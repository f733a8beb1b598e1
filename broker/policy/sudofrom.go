package policy

import (
	"maps"
	"slices"

	"pim-ssh/broker/statement"
)

// SudoCaller says from which account the role's sudo rules work.
func (r Role) SudoCaller() string {
	if r.SudoFrom == "" {
		return "the holder's own account"
	}
	return "the account " + string(r.SudoFrom)
}

// checkSudoFrom checks the shared account from which a role's sudo rules work. Roles that share it on a host must give
// the same rules: sudo chooses a rule by the account alone, and PAM does not see which one it chose.
func (c *checker) checkSudoFrom(path []string, name statement.RoleName, role Role) {
	switch {
	case role.SudoFrom == "":
		return
	case c.doc.V < 5:
		c.report(path, "needs a document of version 5, not %d", c.doc.V)
	case len(role.Sudo) == 0:
		c.report(path, "says from where sudo works, and the role has no sudo: add it, or remove sudo_from")
	case role.SudoFrom == "root":
		c.report(path, "is root, who needs no sudo: remove sudo_from")
	case !slices.Contains(role.Accounts, role.SudoFrom):
		c.report(path, "%s is not among the role's accounts: add it there", role.SudoFrom)
	}
	sameRule := func(a, b SudoRule) bool { return a.As == b.As && slices.Equal(a.Commands, b.Commands) }
	for _, otherName := range c.doc.rolesBeside(role, role.SudoFrom) {
		other := c.doc.Roles[otherName]
		if otherName < name && other.SudoFrom == role.SudoFrom && !slices.EqualFunc(role.Sudo, other.Sudo, sameRule) {
			c.report(path, "%s gives %s other sudo rules on some of the same hosts, and sudo cannot tell their holders apart: give both roles the same rules, or different accounts", otherName, role.SudoFrom)
			return
		}
	}
}

// warnSudoFrom warns of a role that gives the shared account without its sudo rules. Its holder can change the
// account's files, such as .bashrc, and so run commands in the shell of the next person who has the rules.
func (c *checker) warnSudoFrom(path []string, role Role) {
	if role.SudoFrom == "" {
		return
	}
	for _, name := range c.doc.rolesBeside(role, role.SudoFrom) {
		if c.doc.Roles[name].SudoFrom != role.SudoFrom {
			c.report(path, "%s gives %s too: its holders can reach this role's sudo through the account's files",
				name, role.SudoFrom)
			return
		}
	}
}

// rolesBeside returns, sorted, the roles that give an account on some of the hosts of a role.
func (d *Document) rolesBeside(role Role, account statement.Account) []statement.RoleName {
	runsAs := func(rule SudoRule) bool { return rule.As == account }
	found := map[statement.RoleName]bool{}
	for name, other := range d.Roles {
		if (slices.Contains(other.Accounts, account) || slices.ContainsFunc(other.Sudo, runsAs)) &&
			role.Hosts.mayOverlap(other.Hosts) {
			found[name] = true
		}
	}
	return slices.Sorted(maps.Keys(found))
}
