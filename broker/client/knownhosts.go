package client

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/client/hostaddr"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// hostsFile has the signed statements about each host. Removed hosts outside pools stay in it, so that their enrolment
// is not believed when a broker shows it again.
const hostsFile = hoststore.File

// KnownHosts returns the hosts that Hosts or FindHosts has seen and that answer to a name, or all of them for "". It asks
// no broker.
func (c *Client) KnownHosts(name string) (map[statement.HostName]Host, error) {
	known, err := c.seenHosts(name)
	maps.DeleteFunc(known, func(_ statement.HostName, host Host) bool { return host.removal != nil })
	return known, err
}

// seenHosts is KnownHosts with the removed hosts.
func (c *Client) seenHosts(name string) (map[statement.HostName]Host, error) {
	store, err := hoststore.Open(c.config.Dir)
	if err != nil {
		return nil, err
	}
	var proofs []statement.Proof
	if name == "" {
		proofs, err = store.AllProofs()
	} else {
		proofs, err = savedProofs(store, []string{name}, nil)
	}
	store.Close() // before the slow part, because Windows does not replace an open file
	return c.verifySaved(proofs), err
}

// HasSeenHost reports whether a client with this Config.Dir has seen a host of that name, or a pool that has it.
// It verifies nothing, so it answers also when Open fails.
func HasSeenHost(dir, name string) bool {
	store, err := hoststore.Open(dir)
	if err != nil {
		return false
	}
	defer store.Close()
	// A file that cannot be read names no host.
	if hosts, _ := store.AnsweringTo(name); len(hosts) > 0 {
		return true
	}
	pools, _ := store.Pools()
	return slices.ContainsFunc(pools, func(p policy.NamePattern) bool { return p.Matches(hostaddr.Normalize(name)) })
}

// SeenHostNames returns the names and addresses of all hosts that a client with this Config.Dir has seen, and the
// patterns of pools, sorted. Like HasSeenHost it verifies nothing.
func SeenHostNames(dir string) (all []string) {
	store, err := hoststore.Open(dir)
	if err != nil {
		return nil
	}
	defer store.Close()
	// A file that cannot be read names no host.
	hosts, _ := store.Summaries("")
	pools, _ := store.Pools()
	for _, host := range hosts {
		all = append(all, host.Names...)
	}
	for _, pattern := range pools {
		all = append(all, string(pattern))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// HostsSeenAt returns when the answer of SeenHostNames may have changed last; zero before the first host.
func HostsSeenAt(dir string) time.Time { return hoststore.ChangedAt(dir) }

// openHostsToWrite opens the saved hosts. A user who has deleted hostsFile wants to start over, so it then deletes the
// files that belong to it. The caller holds the lock.
func (c *Client) openHostsToWrite() (*hoststore.Store, error) {
	if hoststore.ChangedAt(c.config.Dir).IsZero() {
		for _, name := range []string{listedFile, poolsListedFile, poolsLeftFile, removedFile, hoststore.ProgressFile} {
			if err := atomicfile.RemoveNoSync(filepath.Join(c.config.Dir, name)); err != nil {
				return nil, err
			}
		}
	}
	return hoststore.Open(c.config.Dir)
}

func toSave(hosts map[statement.HostName]Host) (all []hoststore.Host) {
	for _, h := range hosts {
		saved := hoststore.Host{Keys: h.Keys,
			Summary: hoststore.Summary{Names: h.Names(), Pool: h.Token.Pool, Labels: h.tokenLabels, Removed: h.removal != nil}}
		for _, proof := range []*statement.Proof{&h.proof, h.report, h.removal} {
			if proof != nil {
				saved.Proofs = append(saved.Proofs, *proof)
			}
		}
		all = append(all, saved)
	}
	return all
}

// proofsToCompare reads the saved hosts that an answer may change or contradict. It goes by the signed names and keys, not
// by those that the broker put beside them.
func proofsToCompare(store *hoststore.Store, shown hostAnswer, opened []openedEnrolment) ([]statement.Proof, error) {
	if shown.isWhole {
		return store.AllProofs()
	}
	names := shown.coveredNames(opened)
	var keys []statement.Key
	for i, view := range shown.Hosts.Hosts {
		enrolment, token := opened[i].claim.Unverified()
		if token.Pool == "" {
			continue
		}
		keys = append(keys, enrolment.HostKeys...)
		if view.Rekeyed != nil {
			keys = append(keys, summary.Body[statement.Report](*view.Rekeyed).HostKeys...)
		}
	}
	for _, proof := range shown.Removed {
		names = append(names, string(removalIn(proof).Name))
	}
	return savedProofs(store, names, keys)
}

// savedProofs reads the saved hosts that answer to one of some names, or are outside pools and have one of some keys.
func savedProofs(store *hoststore.Store, names []string, keys []statement.Key) ([]statement.Proof, error) {
	named, errNames := store.AnsweringTo(names...)
	owners, errKeys := store.WithKeys(keys)
	proofs, errProofs := store.Proofs(append(named, owners...)...)
	return proofs, cmp.Or(errNames, errKeys, errProofs)
}

// verifySaved verifies saved hosts under the current policy, and skips what does not verify.
func (c *Client) verifySaved(proofs []statement.Proof) map[statement.HostName]Host {
	known := map[statement.HostName]Host{}
	var last statement.HostName
	for i, opened := range c.enrolments.open(proofs) {
		proof := proofs[i]
		if host, err := opened.verify(c.chain, true); err == nil {
			last = host.Token.Name
			known[last] = host
			continue
		}
		host, is := known[last]
		if !is {
			continue
		}
		host, err := host.withKeys(proof)
		if err != nil {
			host, _ = host.withRemoval(c.chain, proof)
		}
		known[last] = host
	}
	// a removed host stays, so that nothing older takes its name
	maps.DeleteFunc(known, func(_ statement.HostName, h Host) bool { return h.removal == nil && !c.stillCounts(h) })
	return known
}
