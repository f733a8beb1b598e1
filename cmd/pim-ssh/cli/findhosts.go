package cli

import (
	"context"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
)

// FewHosts is the number of hosts to fetch for an abbreviated list, which names a few hosts and only counts the others.
const FewHosts = 5

// Hosts returns all verified hosts, which is slow in a large fleet. The web UI may share the map between callers, so
// the caller must not change it.
func (c *Connection) Hosts(ctx context.Context) (map[statement.HostName]client.Host, error) {
	return reader.VerifiedHosts(ctx, c.Client)
}

// HostsNamed returns the named hosts, leaving out any that are not enrolled or fail verification.
func (c *Connection) HostsNamed(ctx context.Context, names ...statement.HostName) (map[statement.HostName]client.Host, error) {
	found, err := c.FindHosts(ctx, api.HostsNamed(names...))
	return found.Hosts, err
}

// LearnHosts refreshes the saved hosts and host keys that pim-ssh gives to ssh.
func (c *Connection) LearnHosts(ctx context.Context) {
	// Ignore the error. If the brokers are down or the user's key fails, the caller's other API calls report that.
	_, _ = c.HostsNamed(ctx)
}

// HostsUnder returns the sorted names of the hosts that a grant covers and that match filter. If the filter limits the
// number of results, "more" is how many were left out.
//
// If the grant selects hosts by label, HostsUnder asks the brokers. If that fails, it uses the hosts that are saved on
// this computer.
func (c *Connection) HostsUnder(ctx context.Context, g broker.Grant, filter api.HostFilter) (names []statement.HostName, more int) {
	if g.HasOpenHosts() {
		found, err := c.FindHosts(ctx, filter.Under(g))
		if err == nil {
			return lists.SortedKeys(found.Hosts), found.Omitted
		}
		c.Term.Warn("recently enrolled hosts may be missing: %s", Cause(err))
	}
	return lists.Drop(c.Grants.HostsOf(g), func(name statement.HostName) bool {
		return filter.Names != nil && !slices.Contains(filter.Names, name)
	}), 0
}

// SavedHosts returns the hosts saved on this computer whose names start with a prefix, sorted. It does not verify them
// again, so they are good for suggestions and file names only.
func (e *Env) SavedHosts(prefix string) []hoststore.Summary {
	dir, err := e.StateDir()
	if err != nil {
		return nil
	}
	return hoststore.Enrolled(dir, prefix)
}

// SavedHostNames returns the names that start with prefix among the hosts saved on this computer.
func (e *Env) SavedHostNames(prefix string) (names []string) {
	for _, host := range e.SavedHosts(prefix) {
		names = append(names, string(host.Name()))
	}
	return names
}

// SimilarHosts returns the candidates for a "did you mean" suggestion for an unknown host name.
func (c *Connection) SimilarHosts(ctx context.Context, typed string) []string {
	withDomain, _ := c.HostWords(ctx, api.HostFilter{}, typed+".")
	return append(withDomain, c.SavedHostNames("")...)
}

// IsLargeFleet reports whether the deployment had a large number of hosts when this computer last asked the brokers. If
// so, only some of the hosts may be saved on this computer.
func (e *Env) IsLargeFleet() bool {
	dir, err := e.StateDir()
	return err == nil && hoststore.ReadProgress(dir).IsLarge
}

// HostWords returns completions for prefix: the names and labels (KEY=VALUE) of hosts that match filter. In a large
// fleet it asks a broker, and does not verify the answer. In a small fleet it uses the hosts saved on this computer,
// and refreshes them only if none matches.
func (c *Connection) HostWords(ctx context.Context, filter api.HostFilter, prefix string) (names, labels []string) {
	if !c.IsLargeFleet() {
		names, labels = c.savedHostWords(filter, prefix)
		if len(names)+len(labels) > 0 {
			return names, labels
		}
		c.LearnHosts(ctx)
	}
	if c.IsLargeFleet() {
		if names, labels, err := c.fetchHostWords(ctx, filter, prefix); err == nil {
			return names, labels
		}
	}
	return c.savedHostWords(filter, prefix)
}

func (c *Connection) savedHostWords(filter api.HostFilter, prefix string) (names, labels []string) {
	matches := filter.Matcher()
	seen := map[string]bool{}
	for _, host := range c.SavedHosts("") {
		if has := host.LabelsUnder(c.Policy()); matches(host.Name(), host.Names[1:], has) {
			names = append(names, string(host.Name()))
			for key, value := range has {
				seen[key+"="+value] = true
			}
		}
	}
	differs := func(word string) bool { return !strings.HasPrefix(word, prefix) }
	return slices.DeleteFunc(names, differs), slices.DeleteFunc(lists.SortedKeys(seen), differs)
}

// fetchHostWords asks a broker for completions. It keeps only well-formed names and labels, because the shell inserts
// them into the command line.
func (c *Connection) fetchHostWords(ctx context.Context, filter api.HostFilter, prefix string) (names, labels []string, err error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return nil, nil, err
	}
	answer, err := brokers.SearchHosts(ctx, api.HostSearch{Filter: filter, Complete: &prefix})

	for _, word := range lists.SortedSet(answer.Words) {
		key, value, _ := strings.Cut(word, "=")
		_, notName := statement.ParseHostName(word)
		switch {
		case !strings.HasPrefix(word, prefix):
		case notName == nil:
			names = append(names, word)
		case statement.CheckLabels(map[string]string{key: value}) == nil:
			labels = append(labels, word)
		}
	}
	return names, labels, err
}
