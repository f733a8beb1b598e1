package policy

import (
	"maps"
	"slices"

	"pim-ssh/broker/statement"
)

// GrantOnlyAccounts returns the accounts that the role logs in as or runs commands as, sorted. On its hosts only a
// grant opens them.
func (r Role) GrantOnlyAccounts() []statement.Account {
	accounts := slices.Clone(r.Accounts)
	for _, rule := range r.Sudo {
		accounts = append(accounts, rule.As)
	}
	slices.Sort(accounts)
	return slices.Compact(accounts)
}

// NewlyGrantOnly describes the accounts that a revision may make grant-only on a host, and what follows from that. It
// knows no hosts, so it compares selectors. The first policy has no such lines, because no host enforces yet.
func NewlyGrantOnly(old, new *Document) []string {
	if old == nil || len(old.People) == 0 {
		return nil
	}
	before := map[statement.Account][]Selector{}
	for _, role := range old.Roles {
		for _, account := range role.GrantOnlyAccounts() {
			before[account] = append(before[account], role.Hosts)
		}
	}
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(new.Roles)) {
		role := new.Roles[name]
		for _, account := range role.GrantOnlyAccounts() {
			if !slices.ContainsFunc(before[account], role.Hosts.isWithin) {
				lines = append(lines, string(account)+" becomes grant-only on "+describeHosts(role.Hosts))
				before[account] = append(before[account], role.Hosts)
			}
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return append(lines, "keys and passwords no longer open a grant-only account",
		"its user services go on; until root stops or accepts them (pim-hostd doctor), grants cannot use it")
}

// isWithin reports whether another selector surely selects every host that this one does.
func (s Selector) isWithin(other Selector) bool {
	if s.Any || other.Any {
		return other.Any
	}
	for label, value := range other.Labels {
		if s.Labels[label] != value {
			return false
		}
	}
	return len(other.Names) == 0 || len(s.Names) > 0 && len(without(s.Names, other.Names)) == 0
}
