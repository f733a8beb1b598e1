package server

import (
	"container/list"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"pim-ssh/broker/lib/addrlimit"
)

// connections limits the number of open connections: in total, per address and per IPv6 /64. When a limit is reached,
// the longest-idle connection that counts towards it is evicted. Idle connections from a shared address therefore lock
// nobody out.
type connections struct {
	total, perAddress int

	mu   sync.Mutex // guards the fields below, and each connection's idleInAll, idleAtSources and removed
	open int
	idle *list.List // holds *connection values, least recently used first
	from map[netip.Prefix]*addressConnections
}

// addressConnections are the open connections from one address, or from one IPv6 /64.
type addressConnections struct {
	addrlimit.Share
	open int
	idle *list.List // holds *connection values
}

func newConnections(most, each int) *connections {
	return &connections{total: most, perAddress: each, idle: list.New(), from: map[netip.Prefix]*addressConnections{}}
}

// connection is an open connection that counts towards the limits until it is closed.
type connection struct {
	net.Conn
	set           *connections
	sources       []*addressConnections
	idleInAll     *list.Element   // position in set.idle; nil while the connection must not be evicted
	idleAtSources []*list.Element // position in the idle list of each source
	removed       bool
	admittedBy    *hostQueue // set during the TLS handshake if the client is a host

	// The fields below are used only during the TLS handshake.
	releaseSlot func()      // frees this connection's place among the concurrent handshakes; see limitHandshakes
	timeout     *time.Timer // aborts the handshake when it fires
	sentAhead   bool        // the first byte of the next Write was already sent by sendAhead, so skip it
}

// add registers a new connection. If a limit is reached and nothing can be evicted, it closes the connection and
// returns nil.
func (p *connections) add(conn net.Conn) *connection {
	shares := addrlimit.Shares(addrlimit.Address(conn.RemoteAddr().String()), p.perAddress, p.total)
	c := &connection{Conn: conn, set: p}

	p.mu.Lock()
	out, room := p.makeRoom(shares)
	if room {
		p.list(c, shares)
	}
	p.mu.Unlock()

	if out != nil {
		out.Conn.Close()
	}
	if !room {
		conn.Close()
		return nil
	}
	return c
}

// makeRoom reports whether a new connection fits within the limits. It also returns any connection that it evicted,
// which the caller must close. The caller holds mu.
func (p *connections) makeRoom(shares []addrlimit.Share) (out *connection, room bool) {
	from := p.idle
	isFull := p.open >= p.total
	for _, share := range shares {
		if here := p.from[share.Prefix]; here != nil && here.open >= share.Limit {
			from = here.idle
			isFull = true
			// Evict from the smallest full group: the address before its /64, and either before all connections. That
			// also makes room in each larger group.
			break
		}
	}
	if !isFull {
		return nil, true
	}

	oldest := from.Front()
	if oldest == nil {
		return nil, false
	}
	out = oldest.Value.(*connection)
	p.remove(out)
	return out, true
}

// list counts a new connection and marks it idle. The caller holds mu.
func (p *connections) list(c *connection, shares []addrlimit.Share) {
	for _, share := range shares {
		here := p.from[share.Prefix]
		if here == nil {
			here = &addressConnections{Share: share, idle: list.New()}
			p.from[share.Prefix] = here
		}
		here.open++
		c.sources = append(c.sources, here)
	}
	p.open++
	p.markIdle(c)
}

// remove takes a connection out of the counts. The caller holds mu.
func (p *connections) remove(c *connection) {
	if c.removed {
		return
	}
	c.removed = true
	p.notIdle(c)
	p.open--
	for _, here := range c.sources {
		here.open--
		if here.open == 0 {
			delete(p.from, here.Prefix)
		}
	}
}

func (p *connections) markIdle(c *connection) {
	c.idleInAll = p.idle.PushBack(c)
	for _, here := range c.sources {
		c.idleAtSources = append(c.idleAtSources, here.idle.PushBack(c))
	}
}

func (p *connections) notIdle(c *connection) {
	if c.idleInAll != nil {
		p.idle.Remove(c.idleInAll)
		for i, here := range c.sources {
			here.idle.Remove(c.idleAtSources[i])
		}
		c.idleInAll = nil
		c.idleAtSources = nil
	}
}

// Read reads from the connection. If the connection holds one of the limited TLS handshake slots, Read releases it
// first: by the time the server waits for the client, the expensive cryptography is done.
func (c *connection) Read(b []byte) (int, error) {
	c.endHandshake()
	return c.Conn.Read(b)
}

// sendAhead sends the first byte of the next write now.
func (c *connection) sendAhead(first byte) error {
	_, err := c.Conn.Write([]byte{first})
	c.sentAhead = true
	return err
}

// Write writes b, but skips the first byte if sendAhead has already sent it.
func (c *connection) Write(b []byte) (int, error) {
	if !c.sentAhead || len(b) == 0 {
		return c.Conn.Write(b)
	}
	c.sentAhead = false
	n, err := c.Conn.Write(b[1:])
	return n + 1, err
}

// network returns the caller's IPv4 address or IPv6 /64.
func (c *connection) network() netip.Prefix { return c.sources[len(c.sources)-1].Prefix }

func (c *connection) endHandshake() {
	if c.releaseSlot != nil {
		c.releaseSlot()
	}
}

// Close closes the connection.
func (c *connection) Close() error {
	c.set.mu.Lock()
	c.set.remove(c)
	c.set.mu.Unlock()
	return c.Conn.Close()
}

// keep protects the connection from eviction.
func (c *connection) keep() {
	c.set.mu.Lock()
	defer c.set.mu.Unlock()
	if !c.removed {
		c.set.notIdle(c)
	}
}

// markUsed marks the connection as the most recently used, and allows its eviction again.
func (c *connection) markUsed() {
	c.set.mu.Lock()
	defer c.set.mu.Unlock()
	if !c.removed {
		c.set.notIdle(c)
		c.set.markIdle(c)
	}
}

// connectionOf unwraps a TLS connection that a Listener accepted. It returns nil for any other connection.
func connectionOf(conn net.Conn) *connection {
	secure, is := conn.(*tls.Conn)
	if !is {
		return nil
	}
	c, _ := secure.NetConn().(*connection)
	return c
}

type connectionKey struct{}

func withConnection(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connectionKey{}, connectionOf(conn))
}

// connectionIn returns the connection of a request, or nil if no Listener accepted it.
func connectionIn(ctx context.Context) *connection {
	c, _ := ctx.Value(connectionKey{}).(*connection)
	return c
}

// keepConnection protects a request's connection from eviction until letGo is called.
func keepConnection(ctx context.Context) (letGo func()) {
	c := connectionIn(ctx)
	if c == nil {
		return func() {}
	}
	c.keep()
	return c.markUsed
}

// unusedConnections tracks connections that have not sent a request yet, so that they can be closed at shutdown.
// Clients keep spare connections, and http.Server.Shutdown would wait five seconds for them.
type unusedConnections struct {
	mu     sync.Mutex // guards open and closed
	open   map[net.Conn]struct{}
	closed bool
}

// track is the server's ConnState hook.
func (n *unusedConnections) track(conn net.Conn, is http.ConnState) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case is != http.StateNew:
		delete(n.open, conn)
	case n.closed:
		conn.Close()
	case n.open == nil:
		n.open = map[net.Conn]struct{}{conn: {}}
	default:
		n.open[conn] = struct{}{}
	}
}

// close closes all unused connections, and any that arrive later.
func (n *unusedConnections) close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closed = true
	for conn := range n.open {
		conn.Close()
	}
}
