package exposure

import (
	"slices"

	"pim-ssh/broker/statement"
)

// Pairs returns the pairs of identity providers for which an attacker could obtain the role by compromising both, but
// not by compromising just one. The result is sorted.
func (a Analysis) Pairs(name statement.RoleName) (pairs [][2]statement.IssuerName) {
	r := a.role(name)
	needHelp := slices.DeleteFunc(a.issuerNames(), func(issuer statement.IssuerName) bool {
		return r.opensFor(a.controlledWith(issuer))
	})
	for i, first := range needHelp {
		for _, second := range needHelp[i+1:] {
			if r.opensFor(slices.Concat(a.controlledWith(first), a.controlledWith(second))) {
				pairs = append(pairs, [2]statement.IssuerName{first, second})
			}
		}
	}
	return pairs
}

// Neighbours returns the other roles that a compromised identity provider could obtain alone on any of the given role's
// hosts, sorted. It returns nil if the provider could obtain the given role itself.
func (a Analysis) Neighbours(name statement.RoleName, issuer statement.IssuerName) (others []statement.RoleName) {
	r := a.role(name)
	held := a.controlledWith(issuer)
	if r.Admin != "" || r.opensFor(held) {
		return nil
	}
	for other, o := range a.doc.Roles {
		if o.Admin == "" && len(held.among(a.doc, o.AskerNames())) > 0 && a.mayOverlap(r.Hosts, o.Hosts) &&
			a.roleOn(other, r.Hosts).opensFor(held) {
			others = append(others, other)
		}
	}
	slices.Sort(others)
	return others
}
