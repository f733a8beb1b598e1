package reader

import (
	"context"
	"sync"

	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// HostList holds a broker's unverified list of hosts (Shown), and the hosts from that list that passed verification
// (Verified). It must not be modified.
type HostList struct {
	Shown    api.Hosts
	Verified map[statement.HostName]client.Host

	listed func() map[statement.HostName]listedHost
}

// listedHost is a host that the broker lists and the client has verified.
type listedHost struct {
	client.Host
	view api.HostView
}

type hostListKey struct{}

// WithHostList makes ReadHostList call the given function instead of a broker. Verifying a large fleet takes seconds,
// so a long-running program shares one recent list among its reads. That adds no risk, because a broker could return an
// equally old list.
func WithHostList(ctx context.Context, read func(context.Context) (HostList, error)) context.Context {
	return context.WithValue(ctx, hostListKey{}, read)
}

// ReadHostList fetches and verifies the hosts. If names is not nil, it may leave out all others.
func ReadHostList(ctx context.Context, c *client.Client, names ...statement.HostName) (HostList, error) {
	if read, isShared := ctx.Value(hostListKey{}).(func(context.Context) (HostList, error)); isShared {
		return read(ctx)
	}
	found, err := c.FindHosts(ctx, api.HostFilter{Names: names})
	listed := sync.OnceValue(func() map[statement.HostName]listedHost { return listedIn(found.Shown, found.Hosts) })
	return HostList{found.Shown, found.Hosts, listed}, err
}

func listedIn(shown api.Hosts, verified map[statement.HostName]client.Host) map[statement.HostName]listedHost {
	listed := make(map[statement.HostName]listedHost, len(verified))
	for _, view := range shown.Hosts {
		e := summary.Body[statement.Enrolment](view.Enrolment)
		if host, isVerified := verified[e.Host]; isVerified && host.Enrolment.Identity == e.Identity {
			listed[e.Host] = listedHost{host, view}
		}
	}
	return listed
}

// VerifiedHosts returns the verified hosts, like Client.Hosts. If ctx comes from WithHostList, it uses that shared list
// instead of asking a broker.
func VerifiedHosts(ctx context.Context, c *client.Client) (map[statement.HostName]client.Host, error) {
	list, err := ReadHostList(ctx, c)
	return list.Verified, err
}
