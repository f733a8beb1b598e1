package client

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/statement"
)

// Hosts returns the enrolled hosts that verify, by name, and remembers them for KnownHosts. In a large fleet, use
// FindHosts.
//
// A host that was seen before keeps its identity, with the newest keys that it reported, until an operator signs its
// removal or a newer token for its name. So an old token, or a broker that hides what it showed before, cannot redirect
// ssh to another machine. formeroperators.go says what counts of a former operator.
func (c *Client) Hosts(ctx context.Context) (map[statement.HostName]Host, error) {
	found, err := c.FindHosts(ctx, api.HostFilter{})
	return found.Hosts, err
}

// FoundHosts is the result of FindHosts.
type FoundHosts struct {
	Hosts map[statement.HostName]Host // they verify, and their signed names and labels match the filter

	// The rest is unverified.
	Shown    api.Hosts // what the broker sent, which may include other hosts
	Omitted  int       // how many more hosts match, past the filter's limit
	Enrolled int       // how many hosts there are in all
}

// FindHosts is Hosts for the hosts that match a filter, and costs the same in a fleet of any size. As with Hosts, a
// broker can hide a host, but cannot invent or change one.
//
// It also keeps KnownHosts up to date. In a small fleet it fetches the whole list whenever that has changed. In a large
// one it fetches the known hosts that were removed or have new keys, and after a call of Hosts also new ones.
func (c *Client) FindHosts(ctx context.Context, filter api.HostFilter) (FoundHosts, error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return FoundHosts{}, err
	}
	before := hoststore.ReadProgress(c.config.Dir)
	search := api.HostSearch{Filter: filter, Since: before.Position}
	whole := filter.SelectsAll() || c.needsWholeList()
	if whole {
		search = api.HostSearch{Filter: api.HostsNamed()}
	}
	answer, err := brokers.SearchHosts(ctx, search)
	// Also for a user who may see no hosts: the empty list then changes nothing that is saved.
	if errors.Is(err, api.ErrCannotSearch) || err == nil && answer.Enrolled == 0 {
		return c.findInWholeList(ctx, brokers, filter)
	}
	if err != nil {
		return FoundHosts{}, err
	}
	after := hoststore.Progress{IsLarge: answer.Version.IsZero(), Position: answer.Position}
	if !after.IsLarge {
		after.Version, after.Revision = answer.Version, c.chain.Ref().Revision
		if whole = whole || after.Version != before.Version || after.Revision != before.Revision; !whole {
			after = before
		}
	}
	var found FoundHosts
	warnings := c.hostWarnings.Load()
	if whole {
		found, err = c.findInWholeList(ctx, brokers, filter)
	} else if found, err = c.verifyMatches(ctx, filter, answer); err == nil {
		err = c.fetchChanges(ctx, brokers, append(answer.Changed, c.missingPoolHosts(filter, found)...))
	}
	if c.hostWarnings.Load() != warnings {
		after.Version = statement.Hash{} // so that the next call tries again
	}
	if err == nil && after != before {
		err = after.Write(c.config.Dir)
	}
	return found, err
}

// needsWholeList reports whether a part of the list cannot be verified before the whole list has been, once.
func (c *Client) needsWholeList() bool {
	store, err := hoststore.Open(c.config.Dir)
	if err != nil {
		return false // verifyHosts reports it
	}
	defer store.Close()
	return store.NeedsReplace() || c.hasNewUnpinnedKey()
}

func (c *Client) findInWholeList(ctx context.Context, brokers *api.Client, filter api.HostFilter) (FoundHosts, error) {
	shown, err := brokers.Hosts(ctx)
	if err != nil {
		return FoundHosts{}, err
	}
	verified, err := c.verifyHosts(ctx, hostAnswer{Hosts: shown, isWhole: true})
	return FoundHosts{Hosts: matching(filter, verified), Shown: shown, Enrolled: len(shown.Hosts)}, err
}

func (c *Client) verifyMatches(ctx context.Context, filter api.HostFilter, answer api.HostMatches) (FoundHosts, error) {
	shown := hostAnswer{Hosts: api.Hosts{Hosts: slices.Concat(answer.Hosts, answer.Rivals), Removed: answer.Removed}}
	if len(filter.Patterns)+len(filter.Labels)+answer.Omitted == 0 && answer.Enrolled > 0 &&
		(filter.Names == nil || len(filter.AnswersTo) == 0) {
		shown.asked = slices.Clone(filter.AnswersTo)
		for _, name := range filter.Names {
			shown.asked = append(shown.asked, string(name))
		}
	}
	verified, err := c.verifyHosts(ctx, shown)
	return FoundHosts{matching(filter, verified), shown.Hosts, answer.Omitted, answer.Enrolled}, err
}

// matching removes the hosts that a filter does not select.
func matching(filter api.HostFilter, hosts map[statement.HostName]Host) map[statement.HostName]Host {
	matches := filter.Matcher()
	maps.DeleteFunc(hosts, func(name statement.HostName, h Host) bool { return !matches(name, h.Names()[1:], h.Token.Labels) })
	return hosts
}

// missingPoolHosts returns the saved hosts of pools that a search by label should have found. They have probably left,
// but the broker may also have another policy revision, so only a search by name makes the client forget them.
func (c *Client) missingPoolHosts(filter api.HostFilter, found FoundHosts) (names []statement.HostName) {
	doc := c.chain.Current()
	if len(filter.Labels) == 0 || filter.Limit > 0 || filter.Names != nil {
		return nil
	}
	matches := filter.Matcher()
	for _, pool := range doc.Pools {
		prefix, _, _ := strings.Cut(string(pool.Names), "*")
		for _, h := range hoststore.Enrolled(c.config.Dir, prefix) {
			if _, isFound := found.Hosts[h.Name()]; !isFound && matches(h.Name(), nil, h.LabelsUnder(doc)) {
				names = append(names, h.Name())
			}
		}
	}
	return names
}

// fetchChanges fetches the changed hosts that are saved or belong to a pool. A client that once fetched the whole list
// fetches all of them, so that it knows every removal, and ssh and break-glass know new hosts without a broker.
func (c *Client) fetchChanges(ctx context.Context, brokers *api.Client, changed []statement.HostName) error {
	if c.readListed() == 0 {
		changed = slices.DeleteFunc(changed, func(name statement.HostName) bool { return !HasSeenHost(c.config.Dir, string(name)) })
	}
	if len(changed) == 0 {
		return nil
	}
	filter := api.HostsNamed(changed...)
	answer, err := brokers.SearchHosts(ctx, api.HostSearch{Filter: filter})
	if errors.Is(err, api.ErrCannotSearch) { // an older broker has answered this time
		_, err = c.findInWholeList(ctx, brokers, filter)
	} else if err == nil {
		_, err = c.verifyMatches(ctx, filter, answer)
	}
	return err
}
