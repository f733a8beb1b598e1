package client

import (
	"context"
	"errors"
	"slices"
	"strings"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/statement"
)

// This file keeps the saved hosts up to date, beside the hosts that a caller asks for.

// needsWholeList reports whether a part of the list cannot be verified before the whole list has been, once.
func (c *Client) needsWholeList() bool {
	store, err := hoststore.Open(c.config.Dir)
	if err != nil {
		return false // verifyHosts reports it
	}
	defer store.Close()
	return store.NeedsReplace() || c.hasNewUnpinnedKey()
}

// mayHaveMissedChanges reports whether the saved position is unreliable: there is none, the brokers were restored, or a
// broker's key has left the policy. That broker may have been compromised, and have left changes out.
func (c *Client) mayHaveMissedChanges(saved hoststore.Progress, answer api.HostMatches) bool {
	then, isKnown := c.chain.At(saved.Revision)
	if !isKnown || saved.Position.Epoch != answer.Position.Epoch {
		return true
	}
	for name, b := range then.Brokers {
		if c.chain.Current().Brokers[name].Identity != b.Identity {
			return true
		}
	}
	return false
}

func (c *Client) progressAt(answer api.HostMatches) hoststore.Progress {
	return hoststore.Progress{IsLarge: answer.Version.IsZero(), Position: answer.Position, Revision: c.chain.Ref().Revision}
}

// refreshAll fetches the whole list, which is at least as new as an answer.
func (c *Client) refreshAll(ctx context.Context, brokers *api.Client, filter api.HostFilter, answer api.HostMatches) (FoundHosts, error) {
	warnings := c.hostWarnings.Load()
	found, err := c.findInWholeList(ctx, brokers, filter)
	if err != nil {
		return found, err
	}
	next := c.progressAt(answer)
	if !next.IsLarge && c.hostWarnings.Load() == warnings { // after a warning, the next call tries again
		next.Version = found.Shown.Version() // not the broker's word, or one lie would outlast it
	}
	return found, next.Write(c.config.Dir)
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
