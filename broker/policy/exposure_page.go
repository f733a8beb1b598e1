package policy

import (
	"maps"
	"slices"

	"pim-ssh/broker/statement"
)

// OpenersWithPage returns the issuers that could not open a role alone, but could with a compromised page: the provider
// asks and gives the approvals that it can, and taps give the rest. They are sorted.
func (d *Document) OpenersWithPage(name statement.RoleName) []statement.IssuerName {
	role, exposures := d.Roles[name], d.Exposure(name)
	tappers := slices.DeleteFunc(d.Approvers(name), func(p statement.Person) bool { return len(d.People[p].Passkeys) == 0 })
	approves := func(p statement.Person, part Part) bool { return d.Approves(p, name, part, MaxWindow) }
	var openers []statement.IssuerName
	for _, issuer := range slices.Sorted(maps.Keys(exposures)) {
		left := slices.DeleteFunc(role.Quorum(), func(part Part) bool { return d.providerFills(issuer, role, part) })
		if e := exposures[issuer]; e.Asks && !e.Opens && min(role.Passkeys, Filled(left, tappers, approves)) == Slots(left) {
			openers = append(openers, issuer)
		}
	}
	return openers
}
