package mobile

import (
	"context"
	"math"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/addrlimit"
	"pim-ssh/broker/lib/inflight"
)

// The server's limits on sizes, connections, request rates and time. The man page pim-ssh-page(8) documents them.
const (
	maxHeader = 8 << 10 // the size of a request's headers in bytes; net/http allows 4 KiB on top of this
	maxBody   = 16 << 10

	// maxConnections is low enough that unauthenticated clients can use at most half of the memory that the systemd
	// unit allows.
	maxConnections       = 512
	maxSourceConnections = 32 // keeps one address from using up all connections

	sourceBurst  = 200  // requests that one address may send in a burst
	sourceRefill = 10   // requests per second that one address may send after its burst
	signInWeight = 10   // a login counts as this many requests, since it is checked against every passkey
	maxSources   = 8192 // sources to track; beyond that, the one that has been quiet for longest is forgotten

	maxReaders         = 8 // concurrent requests from logged-in users
	maxUnauthenticated = 2 // concurrent signature checks for unauthenticated clients

	readTimeout   = 10 * time.Second // for the handshake, and for a whole request
	answerTimeout = 20 * time.Second
	writeTimeout  = 30 * time.Second
	idleTimeout   = 30 * time.Second
)

// rates limits the request rate of each source address and network.
type rates struct {
	mu      sync.Mutex // makes checking and counting one step
	buckets *lru.Cache[netip.Prefix, *rate.Limiter]
}

// allow reports whether a request is within the rate limits, and counts it if so. Refused requests are not counted or
// remembered, so one address cannot use up its network's allowance.
func (r *rates) allow(remote string, now time.Time, weight int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.buckets == nil {
		r.buckets, _ = lru.New[netip.Prefix, *rate.Limiter](maxSources) // fails only if the size is not positive
	}
	shares := addrlimit.Shares(addrlimit.Address(remote), sourceBurst, math.MaxInt)
	for _, share := range shares {
		if bucket, isKnown := r.buckets.Get(share.Prefix); isKnown && bucket.TokensAt(now) < float64(weight) {
			return false
		}
	}
	for _, share := range shares {
		bucket, isKnown := r.buckets.Get(share.Prefix)
		if !isKnown {
			bucket = rate.NewLimiter(sourceRefill*rate.Limit(share.Limit)/sourceBurst, share.Limit)
			r.buckets.Add(share.Prefix, bucket)
		}
		bucket.AllowN(now, weight)
	}
	return true
}

// connections counts open connections, and closes any that exceed a limit before the TLS handshake.
type connections struct {
	bySource [2]inflight.Counter[netip.Prefix] // open connections for each client address (index 0) and each client network (index 1)
	releases sync.Map                          // for each open net.Conn, the []func() that release its slots
}

// track counts connections as they open and close. It is the http.Server.ConnState hook.
func (c *connections) track(conn net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		var releases []func()
		from := addrlimit.Address(conn.RemoteAddr().String())
		for i, share := range addrlimit.Shares(from, maxSourceConnections, maxConnections) {
			release, ok := c.bySource[i].Take(share.Prefix, inflight.Limits{Total: maxConnections, PerKey: share.Limit})
			if !ok {
				releaseAll(releases)
				conn.Close()
				return
			}
			releases = append(releases, release)
		}
		c.releases.Store(conn, releases)
	case http.StateClosed:
		if releases, counted := c.releases.LoadAndDelete(conn); counted {
			releaseAll(releases.([]func()))
		}
	}
}

func releaseAll(releases []func()) {
	for _, release := range releases {
		release()
	}
}

// takeSlot waits for a free slot in a semaphore. It returns errBusy if ctx ends first.
func takeSlot(ctx context.Context, slots *semaphore.Weighted) (release func(), err error) {
	if slots.Acquire(ctx, 1) != nil {
		return nil, errBusy
	}
	return func() { slots.Release(1) }, nil
}

var errBusy = broker.Refusef(broker.Unavailable, "", "the server is busy; try again shortly")
