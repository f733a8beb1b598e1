package policy

import (
	"maps"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/cmd/pim-ssh/cli"
)

// warnOfUndoing names what a revision takes back of the one before it: the steward may have edited an old copy.
func warnOfUndoing(env *cli.Env, chain policy.Chain, next *policy.Document) {
	earlier, exists := chain.At(chain.Ref().Revision - 1)
	if !exists {
		return
	}
	newest := *chain.Current()
	newest.Expires = earlier.Expires       // every revision changes that
	newest.Pins = nil                      // they stay in force
	newest.HostLabels = earlier.HostLabels // see warnOfUndoingLabels
	newest.Stops = ""                      // a stop changes nothing
	stays := policyfile.Difference(earlier, next)
	for _, change := range policyfile.Difference(earlier, &newest) {
		if !slices.Contains(stays, change) {
			env.Term.Warn("this overrides a change made in revision %d: %s", chain.Ref().Revision, change)
		}
	}
}

// warnOfReturningKeys names the keys that any earlier revision removed, and that this one lists again.
func warnOfReturningKeys(env *cli.Env, chain policy.Chain, next *policy.Document) {
	for _, person := range slices.Sorted(maps.Keys(next.People)) {
		for _, key := range next.People[person].Keys {
			if _, last := chain.LastOwner(key); last > 0 && last < chain.Ref().Revision {
				env.Term.Warn("this restores key %s of %s, which revision %d removed", key.Fingerprint(), person,
					last+1)
			}
		}
	}
}
