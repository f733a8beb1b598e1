package policy

import (
	"maps"
	"math"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/cmd/pim-ssh/cli"
)

// nearestRevision returns the recent revision from which next differs least, and in how many changes. Of several, it
// returns the newest. That is most likely the revision whose policy.yaml next was made from.
func nearestRevision(chain policy.Chain, next policy.Document) (nearest *policy.Document, distance int) {
	const searched = 50 // each comparison reads the whole policy
	keepsLabels := maps.EqualFunc(next.LabelsByHost(), chain.Current().LabelsByHost(), maps.Equal)
	keepsAddresses := maps.EqualFunc(next.HostAddresses, chain.Current().HostAddresses, slices.Equal)
	next.Expires = 0 // no file has the expiry date, the version or the pins
	next.V = 0
	next.Pins = nil
	nearest = chain.Current()
	distance = math.MaxInt
	for age := range min(chain.Ref().Revision, searched) {
		doc, _ := chain.At(chain.Ref().Revision - age)
		if usersOnlyIn(doc, &next)+usersOnlyIn(&next, doc) >= distance { // each is a change, and counting them is quick
			continue
		}
		if keepsLabels { // as a file without host_labels does, however old it is
			next.HostLabels = doc.HostLabels
		}
		if keepsAddresses {
			next.HostAddresses = doc.HostAddresses
		}
		if changes := len(policyfile.Difference(doc, &next)); changes < distance {
			nearest = doc
			distance = changes
		}
		if distance == 0 {
			break
		}
	}
	return nearest, distance
}

func usersOnlyIn(doc, other *policy.Document) (count int) {
	for name := range doc.People {
		if _, isListed := other.People[name]; !isListed {
			count++
		}
	}
	return count
}

// warnOfUndoing names the changes that a revision takes back, if it looks like an outdated copy of policy.yaml.
func warnOfUndoing(env *cli.Env, chain policy.Chain, next *policy.Document) {
	base, _ := nearestRevision(chain, *next)
	current := *chain.Current()
	current.Expires = 0 // every revision changes that
	current.Pins = nil  // they stay in force
	current.Stops = ""  // a stop changes nothing
	for _, change := range cli.Without(policyfile.Difference(base, &current), policyfile.Difference(base, next)...) {
		env.Term.Warn("this overrides a change made after revision %d: %s", base.Revision, change)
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

// warnOfReusedNames points out the new users who have the name of a former one, because brokers keep TOTP secrets by name.
func warnOfReusedNames(env *cli.Env, chain policy.Chain, next *policy.Document) {
	if next.Revision == 1 || usersOnlyIn(next, chain.Current()) == 0 {
		return
	}
	for _, user := range slices.Compact(slices.Sorted(maps.Values(chain.LastOwners()))) {
		_, wasListed := chain.Current().People[user]
		if _, isListed := next.People[user]; isListed && !wasListed {
			env.Term.Warn("warning: there was a user %s before, whose TOTP secret, if any, is kept; if this is somebody else, "+
				"choose another name, or run: pim-ssh account totp reset %[1]s --why \"…\"", user)
		}
	}
}
