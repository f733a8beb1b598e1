package alert

import (
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// observeHostKeys raises an alert when a host claims an ssh host key of another, and one of the two is in a pool. ssh
// could then connect to the wrong machine, so clients may ignore the pool's host.
func (d *Detector) observeHostKeys(name statement.HostName, keys []statement.Key) {
	h := getOrAdd(d.Hosts, name)
	var all, added []uint64
	for _, key := range keys {
		if all = append(all, shortHash(string(key))); !slices.Contains(h.HostKeys, all[len(all)-1]) {
			added = append(added, all[len(all)-1])
		}
	}
	if h.HostKeys = all; len(added) == 0 {
		return
	}
	isAdded := func(hash uint64) bool { return slices.Contains(added, hash) }
	var twin statement.HostName
	for otherName, other := range d.Hosts {
		if (h.Pool != "" || other.Pool != "") && other != h && other.Dropped == 0 &&
			slices.ContainsFunc(other.HostKeys, isAdded) && (twin == "" || otherName < twin) {
			twin = otherName
		}
	}
	if twin != "" {
		d.occurredOnHost(policy.HostFinding, identical(twin), Alert{Host: name, Next: "pim-ssh host list"},
			"%s claims the ssh host key of %s: either their image contains host keys, or one host is impersonating the other",
			name, twin)
	}
}
