package client

import (
	"maps"
	"net/netip"
	"slices"

	"pim-ssh/broker/statement"
)

// dropCopiedKeys forgets the hosts of pools that claim the ssh host key of another host. Such a host chooses its own
// address, and need not prove that it holds the key, so it could make ssh connect to that other host under its name.
//
// Two hosts of pools may share a key if they share no address, because an image may contain one by mistake. If they do
// share an address, the key stays with the one that had it before.
func (c *Client) dropCopiedKeys(known, before map[statement.HostName]Host) {
	type claim struct {
		key     statement.Key
		address netip.Addr // zero for a host that an operator enrolled: its addresses may be DNS names
	}
	claimsOf := func(h Host) (all []claim) {
		for _, key := range h.Keys {
			if h.Token.Pool == "" {
				all = append(all, claim{key: key})
				continue
			}
			for _, address := range h.Token.Addresses {
				ip, _ := netip.ParseAddr(withoutPort(address)) // it is in the pool's networks
				all = append(all, claim{key, ip.Unmap()})
			}
		}
		return all
	}
	names, claimants := slices.Sorted(maps.Keys(known)), map[claim][]statement.HostName{}
	for _, name := range names {
		for _, one := range claimsOf(known[name]) {
			if known[name].removal == nil {
				claimants[one] = append(claimants[one], name)
			}
		}
	}
	for _, name := range names {
		if known[name].Token.Pool == "" || known[name].removal != nil {
			continue
		}
		for _, one := range claimsOf(known[name]) {
			others := claimants[claim{key: one.key}]
			if len(others) == 0 && !slices.Contains(claimsOf(before[name]), one) {
				others = slices.DeleteFunc(slices.Clone(claimants[one]), func(other statement.HostName) bool { return other == name })
			}
			if len(others) > 0 {
				c.config.Warn("ignoring host %s: it claims the ssh host key of %s, so ssh could connect to the wrong "+
					"machine; ask an operator to give it new host keys or to remove it", name, others[0])
				delete(known, name)
				break
			}
		}
	}
}
