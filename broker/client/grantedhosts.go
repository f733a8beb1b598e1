package client

import (
	"pim-ssh/broker"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
)

// GrantedHosts returns a grant's hosts, sorted. For a grant by label, it returns the matching hosts among KnownHosts,
// so call Hosts or FindHosts first to learn of new hosts.
func (c *Client) GrantedHosts(g broker.Grant) []statement.HostName {
	if len(g.Hosts) > 0 {
		return g.Hosts
	}

	store := c.openHosts()
	selected := savedHosts{}
	for _, host := range store.Summaries("") {
		if !host.Removed && g.Selects(host.Name(), host.LabelsUnder(c.chain.Current())) {
			selected[host.Name()] = hoststore.Hosts.Get(store, host.Name())
		}
	}
	store.Close()

	names := []statement.HostName{}
	if store.Err != nil {
		return names
	}
	return append(names, lists.SortedKeys(c.loadHosts(selected))...)
}
