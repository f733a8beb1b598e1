package mobile

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"pim-ssh/broker"
	"pim-ssh/broker/inflight"
)

// The limits that pim-ssh-page(8) states.
const (
	maxHeader = 8 << 10 // bytes; net/http reads 4 KiB more
	maxBody   = 16 << 10

	maxConnections       = 512
	maxSourceConnections = 32

	sourceBurst  = 200 // requests
	sourceRefill = 10  // a second
	signInWeight = 10  // a tap of a stranger is tried against every passkey of the policy
	maxSources   = 8192

	maxReaders   = 8 // requests of people who are signed in that are served at once
	maxStrangers = 2 // taps of strangers that are checked at once

	readTimeout   = 10 * time.Second // for the handshake, and for a whole request
	answerTimeout = 20 * time.Second
	writeTimeout  = 30 * time.Second
	idleTimeout   = 30 * time.Second
)

// sourceOf returns what limits count by: an IPv4 address, or an IPv6 network, of which one machine has all addresses.
func sourceOf(remote string) netip.Prefix {
	at, _ := netip.ParseAddrPort(remote) // net/http has it from the socket
	address, bits := at.Addr().Unmap(), 64
	if address.Is4() {
		bits = 32
	}
	source, _ := address.Prefix(bits)
	return source
}

// rates limits how fast each source may ask.
type rates struct {
	mu      sync.Mutex // guards the map
	buckets map[netip.Prefix]*rate.Limiter
}

// allow counts a request. When there are too many sources to remember, all of them start again.
func (r *rates) allow(source netip.Prefix, now time.Time, weight int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.buckets[source] == nil {
		if r.buckets == nil || len(r.buckets) >= maxSources {
			r.buckets = map[netip.Prefix]*rate.Limiter{}
		}
		r.buckets[source] = rate.NewLimiter(sourceRefill, sourceBurst)
	}
	return r.buckets[source].AllowN(now, weight)
}

// connections closes those that are over a limit, before their handshake.
type connections struct {
	bySource inflight.Counter[netip.Prefix]
	releases sync.Map // for each open net.Conn, the func that releases its slot
}

// track is an http.Server's ConnState.
func (c *connections) track(conn net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		limits := inflight.Limits{Total: maxConnections, PerKey: maxSourceConnections}
		if release, ok := c.bySource.Take(sourceOf(conn.RemoteAddr().String()), limits); ok {
			c.releases.Store(conn, release)
		} else {
			conn.Close()
		}
	case http.StateClosed:
		if release, counted := c.releases.LoadAndDelete(conn); counted {
			release.(func())()
		}
	}
}

// turns limits how many do something at once.
type turns chan struct{}

// take waits for a turn.
func (t turns) take(ctx context.Context) (release func(), err error) {
	select {
	case t <- struct{}{}:
		return func() { <-t }, nil
	case <-ctx.Done():
		return nil, errBusy
	}
}

var errBusy = broker.Refusef(broker.Unavailable, "", "the server is busy; try again shortly")
