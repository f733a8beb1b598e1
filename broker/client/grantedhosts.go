package client

import (
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/statement"
)

// GrantedHosts returns the hosts that a grant names, sorted. For a grant by label those are the ones that it covers among
// KnownHosts; call Hosts or FindHosts first to learn of new ones.
func (c *Client) GrantedHosts(g broker.Grant) []statement.HostName {
	if len(g.Hosts) > 0 {
		return g.Hosts
	}
	names := []statement.HostName{}
	store, err := hoststore.Open(c.config.Dir)
	if err != nil {
		return names
	}
	// A file that cannot be read names no host.
	saved, _ := store.Summaries("")
	proofs, _ := store.Proofs(slices.DeleteFunc(saved, func(h hoststore.Summary) bool {
		return h.Removed || !broker.Selects(g, h.Name(), h.LabelsUnder(c.chain.Current()))
	})...)
	store.Close()
	known := c.verifySaved(proofs)
	for _, name := range slices.Sorted(maps.Keys(known)) {
		if broker.Selects(g, name, known[name].Token.Labels) {
			names = append(names, name)
		}
	}
	return names
}
