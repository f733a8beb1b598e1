package api

import (
	"context"
	"encoding/json/v2"
	"io"
	"net/http"
	"slices"
	"time"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/statement"
)

// A host uses one HTTP request for both directions, so that it needs no second connection. The response body is its
// watch stream, and the request body, which never ends, carries its state. Each line of the request body is a
// hoststate.State, or is empty if the state has not changed.

// SilentAfter is how long a host's state stays valid after the last line that the host sent.
const SilentAfter = 7 * time.Second

// HostStates is the response to GET /v1/host-states, sorted by host name. It omits the hosts that have never
// reported.
type HostStates struct {
	Hosts []HostStateView `json:"hosts"`
}

// HostStateView is the newest state that any broker has of a host.
type HostStateView struct {
	Host statement.HostName `json:"host"`
	// Silent means that the host has not sent its state to any broker recently. The State field is then the last known
	// state, with a finding about the silence added at the front.
	Silent bool            `json:"silent,omitzero"`
	State  hoststate.State `json:"state"`
}

// PeerHostStates answers GET /v1/peer/host-states: the states that hosts sent to one broker.
type PeerHostStates struct {
	Hosts []ReceivedState `json:"hosts"`
}

// ReceivedState is a host's state as one broker passes it to another. It has an age instead of a timestamp, so that the
// two brokers' clocks need not agree.
type ReceivedState struct {
	Host      statement.HostName `json:"host"`
	AgeMillis int64              `json:"age_ms"` // time since the host last confirmed this state
	State     hoststate.State    `json:"state"`
}

// HostRefusal is a host that would refuse a grant, and why.
type HostRefusal struct {
	Host statement.HostName `json:"host"`
	What string             `json:"what"`
	Next string             `json:"next"` // what root should do on the host to fix the problem
}

// HostStates returns the full state of one host. If host is empty, it returns a short state for every host. A short
// state has only the findings that make the host refuse access, or that name an identity provider.
func (c *Client) HostStates(ctx context.Context, host statement.HostName) ([]HostStateView, error) {
	if host == "" {
		return c.HostStatesOf(ctx)
	}
	return c.HostStatesOf(ctx, host)
}

// HostStatesOf is like HostStates, but takes any number of host names. With no names, it returns the states of all
// hosts. With two or more, unknown names are skipped.
func (c *Client) HostStatesOf(ctx context.Context, hosts ...statement.HostName) ([]HostStateView, error) {
	if len(hosts) <= 1 {
		return c.hostStates(ctx, hosts)
	}

	hosts = lists.SortedSet(hosts)
	longest := slices.MaxFunc(hosts, func(a, b statement.HostName) int { return len(a) - len(b) })
	var views []HostStateView
	for some := range slices.Chunk(hosts, min(MaxNamedHosts, max(1, maxHostsQuery/len("&host="+longest)))) {
		if len(some) == 1 {
			// Send the name twice. Given a single name, a broker returns that host's full state instead of the short
			// form.
			some = append(some, some[0])
		}
		more, err := c.hostStates(ctx, some)
		if err != nil {
			return nil, err
		}
		views = append(views, more...)
	}
	return views, nil
}

func (c *Client) hostStates(ctx context.Context, hosts []statement.HostName) ([]HostStateView, error) {
	path := "/v1/host-states"
	separator := "?"
	for _, host := range hosts {
		path += separator + "host=" + string(host)
		separator = "&"
	}
	answer, err := c.Get[HostStates](ctx, path)
	return answer.Hosts, err
}

const (
	// MaxNamedHosts is how many hosts one request for their states may name.
	MaxNamedHosts = 200
	// maxHostsQuery keeps a request for host states within the 4096 bytes that the path of a signed read request may
	// have.
	maxHostsQuery = 4000
)

// HostStates asks another broker for the full states of the given hosts. If none are given, it gets a short state for
// every host. A short state has only the findings that make the host refuse access, or that name an identity provider.
func (p *Peers) HostStates(ctx context.Context, from policy.Broker, hosts []statement.HostName) ([]ReceivedState, error) {
	path := "/v1/peer/host-states"
	if len(hosts) > 0 {
		path += "?hosts=" + text.Join(hosts, ",")
	}
	var answer PeerHostStates
	if err := p.get(ctx, from, path, &answer); err != nil {
		return nil, err
	}
	return answer.Hosts, nil
}

// ParseHostState reads one line that a host sent. It ignores unknown members: the host may be a later build.
func ParseHostState(line []byte) (hoststate.State, error) {
	var state hoststate.State
	if err := json.Unmarshal(line, &state); err != nil {
		return hoststate.State{}, err
	}
	return state, state.Check()
}

// WatchAsHost opens a host's stream, as Watch does for a user. It sends the host's states to the broker while the stream
// is open.
func (c *Client) WatchAsHost(ctx context.Context, after *uint64, states *hoststate.Feed) (*Stream, error) {
	var stream *Stream
	err := c.eachBroker(func(address string) (err error) {
		stream, err = c.openStream(ctx, after, func(ctx context.Context) (*http.Response, error) {
			return c.sendStates(ctx, address, "/v1/host-watch"+afterQuery(after), states)
		})
		return err
	})
	return stream, err
}

// sendStates starts a POST request that streams a host's states in its body, and returns once the response headers
// arrive. The states keep flowing until ctx is done or the transport closes the body.
func (c *Client) sendStates(ctx context.Context, address, path string, states *hoststate.Feed) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	ctx, stop := c.limitAnswer(ctx, cancel) // the transport's own timeout would start only after the request body ends
	defer stop()

	body, out := io.Pipe()
	request, err := c.newRequest(ctx, address, http.MethodPost, path, body)
	if err != nil {
		cancel(nil)
		return nil, err
	}

	// The body never ends. Set request.Close, or a broker that refuses the request would try to read the whole body
	// before it answers.
	request.ContentLength = -1
	request.Close = true
	go func() { out.CloseWithError(states.WriteLines(ctx, out)) }()
	return c.http.Do(request)
}
