package alert

import (
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// observeHostKeys raises an alert when two hosts claim the same SSH host key, and at least one of them is in a pool.
// ssh cannot tell such hosts apart, so clients may ignore the pool host rather than risk connecting to the wrong
// machine.
func (d *Detector) observeHostKeys(name statement.HostName, keys []statement.Key) {
	h := lists.GetOrAdd(d.Hosts, name)
	var all, added []uint64
	for _, key := range keys {
		all = append(all, shortHash(string(key)))
		if !slices.Contains(h.HostKeys, all[len(all)-1]) {
			added = append(added, all[len(all)-1])
		}
	}
	h.HostKeys = all
	if len(added) == 0 {
		return
	}

	var twin statement.HostName
	for _, hash := range added {
		for _, otherName := range d.claimsOf(hash) {
			other := d.Hosts[otherName]
			if other != nil && (h.Pool != "" || other.Pool != "") && other != h && other.Dropped == 0 &&
				slices.Contains(other.HostKeys, hash) && (twin == "" || otherName < twin) {
				twin = otherName
			}
		}
		d.keyClaims[hash] = lists.AppendNew(d.keyClaims[hash], name)
	}

	if twin != "" {
		d.occurredOnHost(policy.HostFinding, identical(twin), Alert{Host: name, Next: "pim-ssh host list"},
			"%s claims the ssh host key of %s: either their image contains host keys, or one host is impersonating the other",
			name, twin)
	}
}

// claimsOf returns the hosts that have the SSH host key with this hash. The result may include hosts that had the key
// earlier today.
func (d *Detector) claimsOf(hash uint64) []statement.HostName {
	if d.keyClaims == nil {
		d.keyClaims = map[uint64][]statement.HostName{}
		for name, h := range d.Hosts {
			for _, key := range h.HostKeys {
				d.keyClaims[key] = append(d.keyClaims[key], name)
			}
		}
	}
	return d.keyClaims[hash]
}
