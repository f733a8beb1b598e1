package client

import (
	"context"
	"maps"
	"slices"
	"time"

	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
)

type (
	savedHosts  = map[statement.HostName]*hoststore.Host
	hostsByName = map[statement.HostName]Host
)

func (c *Client) openHosts() *hoststore.Store {
	return hoststore.Open(c.config.Dir, c.unsavedHosts.Load())
}

// saveMovedHosts updates the saved hosts if the policy has changed their addresses, so that ssh recognises the hosts at
// their new addresses.
func (c *Client) saveMovedHosts() {
	store := c.openHosts()
	state := store.State()
	store.Close()
	if !state.ChangedAt.IsZero() && len(movedHosts(state, c.chain.Current())) > 0 {
		// Merging an empty list of hosts applies the new addresses. Errors can be ignored: if the store is corrupt, the
		// next read reports that.
		_, _ = c.verifyHosts(context.Background(), hostAnswer{})
	}
}

// KnownHosts returns the hosts saved by Hosts or FindHosts that match a name or address, or all of them for "". It does
// not contact a broker.
func (c *Client) KnownHosts(name string) (map[statement.HostName]Host, error) {
	c.saveMovedHosts()
	store := c.openHosts()
	saved := store.Find([]string{name})
	if name == "" {
		saved = hoststore.Hosts.All(store)
	}
	store.Close() // close before the slow verification, because Windows cannot replace an open file
	if store.Err != nil {
		return nil, store.Err
	}
	maps.DeleteFunc(saved, func(_ statement.HostName, host *hoststore.Host) bool { return host.Removed })
	return c.loadHosts(saved), nil
}

// HasSeenHost reports whether a client with this Config.Dir has seen a host with that name, or a pool whose pattern
// matches it. It verifies nothing, so it works even if Open fails.
func HasSeenHost(dir, name string) bool {
	store := hoststore.Open(dir, nil)
	defer store.Close()
	return hasSeen(store, name)
}

func hasSeen(store *hoststore.Store, name string) bool {
	hasName := func(pool policy.NamePattern) bool { return pool.Matches(hostaddr.Normalize(name)) }
	return len(store.Find([]string{name})) > 0 || slices.ContainsFunc(store.State().Pools, hasName)
}

// SeenHostNames returns the names and addresses of all hosts that a client with this Config.Dir has seen, and the
// patterns of pools, sorted. Like HasSeenHost it verifies nothing.
func SeenHostNames(dir string) (all []string) {
	store := hoststore.Open(dir, nil)
	defer store.Close()
	for _, host := range store.Summaries("") {
		all = append(all, host.Names...)
	}
	all = append(all, text.Strings(store.State().Pools)...)
	return lists.SortedSet(all)
}

// HostsSeenAt returns when the result of SeenHostNames may last have changed. It is zero if no host has been saved yet.
func HostsSeenAt(dir string) time.Time {
	store := hoststore.Open(dir, nil)
	defer store.Close()
	return store.State().ChangedAt
}

// loadHosts returns the saved hosts that the current policy still accepts. It does not check again that the signer of a
// host's token was an operator at the time, because that was checked before the host was saved. Hosts that an older
// release saved are the exception, and get the full check.
func (c *Client) loadHosts(saved savedHosts) hostsByName {
	records := slices.Collect(maps.Values(saved))
	var proofs []statement.Proof
	for _, record := range records {
		proofs = append(proofs, record.Enrolment)
	}

	known := hostsByName{}
	for _, opened := range c.enrolments.open(proofs) {
		record := records[opened.index]
		host, err := opened.verify(hostverify.Trust{Chain: c.chain, OperatorChecked: !record.IsImported}, true)
		if err != nil {
			continue
		}
		host, _ = host.withKeys(record.Report) // the report was verified before it was saved
		host.removal = record.Removal
		if host.removal != nil || c.stillCounts(host) {
			known[host.Token.Name] = host
		}
	}
	return known
}
