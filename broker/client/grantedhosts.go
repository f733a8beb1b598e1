package client

import (
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/hostverify"
	"pim-ssh/broker/statement"
)

// GrantedHosts returns the hosts that a grant names, sorted. For a grant by label those are the ones that it covers among
// KnownHosts; call Hosts first to learn of new ones.
func (c *Client) GrantedHosts(g broker.Grant) []statement.HostName {
	if len(g.Hosts) > 0 {
		return g.Hosts
	}
	names := []statement.HostName{}
	known, _ := c.KnownHosts(everyHost) // a file that cannot be read names no host
	for _, name := range slices.Sorted(maps.Keys(known)) {
		if hostverify.Names(g, name, known[name].Token.Labels) {
			names = append(names, name)
		}
	}
	return names
}
