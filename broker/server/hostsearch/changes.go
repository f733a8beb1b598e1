package hostsearch

import (
	"cmp"
	"crypto/sha256"
	"slices"

	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

// These bound what one command of a client spends on hosts that it does not use.
const (
	maxChanged = 500 // the rest follow in the next answer
	maxAdded   = 100
)

// version changes whenever a proof in the list of hosts does.
func (f Fleet) version() (sum statement.Hash) {
	hash := sha256.New()
	add := func(proof statement.Proof) {
		for _, signature := range proof.Signatures {
			hash.Write(signature)
		}
	}
	for host := range f.hosts.All() {
		if add(host.Enrolment); host.Rekeyed != nil {
			add(*host.Rekeyed)
		}
	}
	for _, former := range f.removed {
		add(former.Removal)
	}
	hash.Sum(sum[:0])
	return sum
}

// change is an event about a host.
type change struct {
	index uint64
	name  statement.HostName
}

// addChanges names the hosts that changed from a position on.
func (f Fleet) addChanges(answer *api.HostMatches, since api.LogPosition) {
	if since.Epoch != f.epoch.Number {
		since.Index = min(since.Index, f.epoch.Index)
	}
	var changed, added []change
	for _, former := range f.removed {
		if former.Index >= since.Index {
			changed = append(changed, change{former.Index, former.Name})
		}
	}
	for host := range f.hosts.All() {
		if host.Index >= since.Index && host.Pool == "" {
			added = append(added, change{host.Index, host.Name})
		}
		if host.Rekeyed != nil && host.Reported >= since.Index {
			changed = append(changed, change{host.Reported, host.Name})
		}
	}
	if len(changed)+len(added) == 0 && since.Epoch == f.epoch.Number && since.Index <= f.index {
		answer.Position = since // so the client has nothing to save
	}
	if slices.SortFunc(changed, func(a, b change) int { return cmp.Compare(a.index, b.index) }); len(changed) > maxChanged {
		answer.Position.Index = changed[maxChanged].index
	}
	answer.Changed = namesBefore(answer.Position.Index, changed)
	if names := namesBefore(answer.Position.Index, added); len(names) <= maxAdded {
		answer.Changed = append(answer.Changed, names...)
	}
}

func namesBefore(index uint64, changes []change) (names []statement.HostName) {
	for _, c := range changes {
		if c.index < index {
			names = append(names, c.name)
		}
	}
	return names
}
