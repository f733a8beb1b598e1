package ledger

import (
	"slices"

	"pim-ssh/broker/policy"
)

// OwnersOfRun picks the live grants to which a sudo run belongs. mayMatch returns the commands by which sudo
// may have allowed it: PAM does not see which one did. If grants give all of these, the run belongs to the one that
// ends last. Otherwise it belongs to each grant that may have allowed it.
func OwnersOfRun(live []View, mayMatch func([]policy.SudoRule) []policy.Command) []View {
	var owners []View
	var all []policy.Command
	for _, v := range live {
		if commands := mayMatch(v.Sudo); len(commands) > 0 {
			owners, all = append(owners, v), append(all, commands...)
		}
	}
	var last []View
	for _, v := range owners {
		own := mayMatch(v.Sudo)
		lacks := func(c policy.Command) bool { return !slices.Contains(own, c) && !slices.Contains(own, policy.All) }
		if !slices.ContainsFunc(all, lacks) && (last == nil || v.Until > last[0].Until) {
			last = []View{v}
		}
	}
	if last != nil {
		return last
	}
	return owners
}
