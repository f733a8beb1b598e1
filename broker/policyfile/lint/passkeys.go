package lint

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// passkeys warns if a role depends on the mobile approval server more than it appears to, or accepts passkeys although
// no approver has one.
func (l *linter) passkeys(path []string, name statement.RoleName) {
	role := l.doc.Roles[name]
	if role.Passkeys == 0 {
		return
	}
	path = below(path, "passkeys")
	hasPasskey := func(p statement.Person) bool { return len(l.doc.People[p].Passkeys) > 0 }
	if len(l.doc.FindMembers(role.ApproverNames(), 1, hasPasskey)) == 0 {
		l.warn(path, "has no effect yet: no approver of this role has a passkey")
	}
	for _, issuer := range l.exposure.ApprovalServer(name).OpensWith {
		l.warn(path, "lets %s and the mobile approval server together obtain this role without any user's SSH key: "+
			"require a listed user's approval that no passkey can give", issuer)
	}
	// Warn if passkeys can give all of the role's approvals. A role with a single approval is exempt, because the only
	// fix would be to forbid passkeys entirely.
	if slots := policy.Slots(role.Quorum()); slots > 1 && role.Passkeys == slots {
		l.warn(path, "allows all %d approvals by passkey, so a compromised mobile approval server could give "+
			"all of them: set it to %d", slots, slots-1)
	}
	if role.Factors.Approve == policy.SecurityKey {
		l.warn(path, "weakens second_factor: a passkey that is not synced counts as a security key, and the mobile "+
			"approval server chooses what it signs")
	}
}
