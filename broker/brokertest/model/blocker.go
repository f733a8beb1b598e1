package model

import "slices"

// isByBlocker reports whether, under revision p, the block was signed by a blocker and targets a user whom blockers may
// block.
func (m *message) isByBlocker(p *Policy) bool {
	return slices.Contains(p.Blockers, m.Person) && p.lists(m.Person, m.signature.Key) && !p.protects(m.Of)
}

// protects reports whether a user is a steward or a custodian, whom no blocker can block.
func (p *Policy) protects(user string) bool {
	return slices.Contains(p.Stewards.People, user) || (p.Breakglass != nil && p.Breakglass.Custodians[user] != "")
}

// hasOnlyKeys reports whether the policy gives a user SSH keys and nothing that could lead to access, such as an
// account, a group, a role or an admin duty.
func (p *Policy) hasOnlyKeys(name string) bool {
	named := slices.Concat(p.Operators, p.Auditors)
	for _, members := range p.Groups {
		named = append(named, members...)
	}
	for _, role := range p.Roles {
		for _, e := range slices.Concat(role.eligibilities(), role.Active) {
			named = append(named, e.Who)
		}
		for _, part := range role.parts() {
			named = append(named, part.From...)
		}
		for _, fallback := range role.Fallback {
			named = append(named, fallback.From...)
		}
	}

	user, listed := p.People[name]
	return listed && user.Account == "" && len(user.Subjects)+len(user.Passkeys) == 0 && !p.protects(name) &&
		!slices.Contains(named, name)
}
