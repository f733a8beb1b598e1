package client

import (
	"context"
	"errors"
	"maps"
	"slices"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/statement"
)

// Hosts returns the enrolled hosts that verify, by name, and remembers them for KnownHosts. In a large fleet, use
// FindHosts.
//
// A host that was seen before keeps its identity, with the newest keys that it reported, until an operator signs its
// removal or a newer token for its name. So an old token, or a broker that hides what it showed before, cannot redirect
// ssh to another machine. formeroperators.go has the rules for a former operator's hosts.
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
	progress := hoststore.ReadProgress(c.config.Dir)
	search := api.HostSearch{Filter: filter, Since: progress.Position.Index, Added: c.readListed() > 0}
	needsAll := filter.SelectsAll() || c.needsWholeList()
	if needsAll {
		search = api.HostSearch{Filter: api.HostsNamed()} // only for the position
	}
	answer, err := brokers.SearchHosts(ctx, search)
	isSmall := !answer.Version.IsZero()
	switch {
	case errors.Is(err, api.ErrCannotSearch), err == nil && answer.Enrolled == 0: // an empty list forgets no saved host
		return c.findInWholeList(ctx, brokers, filter)
	case err != nil:
		return FoundHosts{}, err
	case needsAll,
		isSmall && (answer.Version != progress.Version || progress.Revision != c.chain.Ref().Revision),
		!isSmall && search.Added && c.mayHaveMissedChanges(progress, answer):
		return c.refreshAll(ctx, brokers, filter, answer)
	case isSmall:
		return c.verifyMatches(ctx, filter, answer)
	}
	if c.mayHaveMissedChanges(progress, answer) {
		for _, host := range hoststore.Enrolled(c.config.Dir, "") {
			answer.Changed = append(answer.Changed, host.Name())
		}
	}
	found, err := c.verifyMatches(ctx, filter, answer)
	if err == nil {
		err = c.fetchChanges(ctx, brokers, append(answer.Changed, c.missingPoolHosts(filter, found)...))
	}
	if next := c.progressAt(answer); err == nil && next != progress {
		err = next.Write(c.config.Dir)
	}
	return found, err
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
