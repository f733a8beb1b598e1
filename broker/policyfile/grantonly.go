package policyfile

import (
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// NewlyGrantOnly returns warnings about accounts that need no grant today, but may need one under the new revision. The
// real list of hosts is not available here, so it compares the host selectors of the old and new roles.
//
// It returns nothing for a deployment's first policy, because no host is enforcing yet.
func NewlyGrantOnly(old, new *policy.Document) []string {
	if old == nil || len(old.People) == 0 {
		return nil
	}

	before := map[statement.Account][]policy.Selector{}
	for _, role := range old.Roles {
		for _, account := range role.GrantOnlyAccounts() {
			before[account] = append(before[account], role.Hosts)
		}
	}

	var lines []string
	for _, name := range lists.SortedKeys(new.Roles) {
		role := new.Roles[name]
		for _, account := range role.GrantOnlyAccounts() {
			if !slices.ContainsFunc(before[account], func(other policy.Selector) bool { return isWithin(role.Hosts, other) }) {
				lines = append(lines, string(account)+" becomes grant-only on "+role.Hosts.Describe())
				before[account] = append(before[account], role.Hosts)
			}
		}
	}

	if len(lines) == 0 {
		return nil
	}
	return append(lines, "keys and passwords no longer work for a grant-only account",
		"its systemd user services keep running, and grants cannot use the account until root stops or accepts them: "+
			"see pim-hostd doctor")
}

// isWithin reports whether every host that the first selector selects is certain to be selected by the second.
func isWithin(s, other policy.Selector) bool {
	if s.Any || other.Any {
		return other.Any
	}
	for label, value := range other.Labels {
		if s.Labels[label] != value {
			return false
		}
	}
	return len(other.Names) == 0 || (len(s.Names) > 0 && len(without(s.Names, other.Names)) == 0)
}
