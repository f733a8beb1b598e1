package lint

import (
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// recipients warns if all recordings depend on one key.
func (l *linter) recipients() {
	if r := l.doc.Recordings; r != nil && len(r.Recipients) == 1 {
		l.warn([]string{"recordings", "recipients"}, "has only one key: if it is lost, nobody can decrypt the "+
			"recordings; create a second one with pim-ssh audit keygen")
	}
}

// unrecorded warns if a recorded role gives access that does not appear in session recordings.
func (l *linter) unrecorded(path []string, role policy.Role) {
	if role.Record == policy.RecordNone {
		return
	}
	if len(role.Groups) > 0 {
		l.warn(below(path, "record"), "does not cover groups: they apply to the user's ordinary logins, which are "+
			"not recorded")
	}
	if role.OwnAccount == policy.OwnAccountOpen {
		l.warn(below(path, "record"), "covers only logins with the grant's certificate: users can still log in to "+
			"their own account unrecorded with their own key")
	}
	if slices.Contains(role.Permit, policy.PortForwarding) {
		l.warn(below(path, "record"), "does not cover port-forwarding: traffic through a forwarded port is not recorded")
	}
}

// unrecordedRoles warns if users can avoid session recording by getting the same access through another role.
func (l *linter) unrecordedRoles() {
	for _, name := range lists.SortedKeys(l.doc.Roles) {
		role := l.doc.Roles[name]
		if role.Record == policy.RecordNone {
			continue
		}
		for _, account := range role.GrantOnlyAccounts() {
			if other := l.unrecordedWay(account, role); other != "" {
				l.warn([]string{"roles", string(name), "record"}, "can be bypassed: %s grants %s to some of the same "+
					"users on the same hosts, and is not recorded",
					other, account)
				break
			}
		}
	}
}

// unrecordedWay looks for a role with which a user of the recorded role could avoid session recording. Such a role is
// not recorded, and allows logins or unrestricted sudo to the same account on the same hosts. The result is "" if there
// is none.
func (l *linter) unrecordedWay(account statement.Account, recorded policy.Role) statement.RoleName {
	givesAll := func(rule policy.SudoRule) bool {
		return rule.As == account && slices.Contains(rule.Commands, policy.All)
	}
	for _, name := range lists.SortedKeys(l.doc.Roles) {
		role := l.doc.Roles[name]
		if role.Record != policy.RecordNone || !role.Hosts.MayOverlap(recorded.Hosts) ||
			(!slices.Contains(role.Accounts, account) && !slices.ContainsFunc(role.Sudo, givesAll)) {
			continue
		}
		if l.overlap(role.AskerNames(), recorded.AskerNames()) {
			return name
		}
	}
	return ""
}

// overlap reports whether two lists of users and groups have anyone in common. That is the case if a name appears in
// both, or if a user in the policy belongs to both through groups.
func (l *linter) overlap(a, b []policy.Name) bool {
	people := l.doc.Members(b)
	isInB := func(person statement.Person) bool { _, found := slices.BinarySearch(people, person); return found }
	return slices.ContainsFunc(a, func(name policy.Name) bool { return slices.Contains(b, name) }) ||
		len(l.doc.FindMembers(a, 1, isInB)) > 0
}
