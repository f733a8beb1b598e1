package hostview

import (
	"context"
	"errors"
	"sync"

	"pim-ssh/broker/api"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// List returns the enrolled hosts, sorted by name, with their state as the brokers report it. Each broker sees only the
// hosts that are connected to it, so all brokers are queried. At least one must answer.
func List(ctx context.Context, c *cli.Connection) ([]Host, error) {
	list, err := reader.ReadHostList(ctx, c.Client)
	if err != nil {
		return nil, err
	}
	return ListFrom(ctx, c, list)
}

// ListFrom is like List, but uses a host list that the caller has just read.
func ListFrom(ctx context.Context, c *cli.Connection, list reader.HostList) ([]Host, error) {
	return WithStates(ctx, c, api.HostFilter{}, list.Shown, list.Verified)
}

// SilentSinceRestore returns the hosts that no broker has heard from since the latest restore from a backup. They may
// have policy revisions that the restore lost. It returns nil if it cannot read the hosts.
func SilentSinceRestore(ctx context.Context, c *cli.Connection, cluster api.Cluster) (names []statement.HostName) {
	if cluster.Epoch == 0 {
		return nil
	}
	seen, _ := List(ctx, c)
	for _, host := range seen {
		if host.LastSeen <= cluster.RestoredAt {
			names = append(names, host.Name)
		}
	}
	return names
}

// ListMatching is like List, but returns only the hosts that match a filter.
func ListMatching(ctx context.Context, c *cli.Connection, filter api.HostFilter) ([]Host, error) {
	found, err := c.FindHosts(ctx, filter)
	if err != nil || len(found.Hosts) == 0 {
		return nil, err
	}
	return WithStates(ctx, c, filter, found.Shown, found.Hosts)
}

// WithStates returns the hosts that a filter found, with their state and last contact filled in.
func WithStates(ctx context.Context, c *cli.Connection, filter api.HostFilter, answer api.Hosts,
	enrolled map[statement.HostName]client.Host) ([]Host, error) {
	var only []statement.HostName
	if !filter.SelectsAll() {
		only = lists.SortedKeys(enrolled)
		filter = api.HostsNamed(only...)
	}

	lastSeen := map[statement.HostName]statement.Time{}
	for _, view := range append(queryEachBroker(ctx, c, filter), answer.Hosts...) {
		lastSeen[view.Name] = max(lastSeen[view.Name], view.LastSeen)
	}
	views := map[statement.HostName]api.HostView{}
	for _, view := range answer.Hosts {
		views[view.Name] = view
	}

	states, err := readStates(ctx, c, only...)
	if err != nil {
		return nil, err
	}

	var seen []Host
	for _, name := range lists.SortedKeys(enrolled) {
		host := NewHost(enrolled[name])
		host.LastSeen = lastSeen[name]
		host.Fresh = c.Clock().Sub(host.LastSeen) <= freshFor
		host.HardLimitUntil = views[name].CeilingUntil
		if readiness := views[name].Readiness; readiness != nil {
			host.setReported(*readiness)
		}
		if state, known := states[name]; known {
			host.setLive(state)
		}
		seen = append(seen, host)
	}
	return seen, nil
}

// queryEachBroker fetches the matching hosts from every broker in parallel, and skips brokers that do not answer.
func queryEachBroker(ctx context.Context, c *cli.Connection, filter api.HostFilter) []api.HostView {
	listed := c.Policy().Brokers
	if len(listed) < 2 || c.Getenv("PIM_SSH_BROKER") != "" {
		return nil
	}
	reader, err := c.Reader(ctx)
	if err != nil {
		return nil
	}

	var all []api.HostView
	var mu sync.Mutex
	var asking sync.WaitGroup
	for name, b := range listed {
		asking.Go(func() {
			doc := *c.Policy()
			doc.Brokers = map[statement.BrokerName]policy.Broker{name: b}
			one, err := api.NewClient(api.Config{Policy: &doc, Reader: reader})
			if err != nil {
				return
			}
			defer one.Close()
			shown := SearchUnverified(ctx, one, filter)
			mu.Lock()
			defer mu.Unlock()
			all = append(all, shown...)
		})
	}

	asking.Wait()
	return all
}

// SearchUnverified asks the brokers for the hosts that match a filter, and does not verify the answer. If the filter is
// too long for a search, it returns all hosts. On error it returns none.
func SearchUnverified(ctx context.Context, brokers *api.Client, filter api.HostFilter) []api.HostView {
	found, err := brokers.SearchHosts(ctx, api.HostSearch{Filter: filter})
	if !errors.Is(err, api.ErrCannotSearch) {
		return found.Hosts
	}
	all, _ := brokers.Hosts(ctx)
	return all.Hosts
}
