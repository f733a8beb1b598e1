package api

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http/httptrace"
	"sync/atomic"
	"time"
)

// ProtocolHost is an ALPN name that hosts offer in addition to ProtocolHTTP. Brokers never select it, and it proves
// nothing. It tells the broker that this handshake may be queued behind other hosts, so that users and brokers need not
// wait.
const ProtocolHost = "pim-host/1"

// HostPatience is the longest time that a host waits for a handshake.
const HostPatience = answerTimeout

var (
	errHandshakeTimeout = errors.New("TLS handshake timeout")
	errBusy             = errors.New("the broker is busy with other hosts")
)

// hostDialer opens a host's TLS connections to brokers, and decides how long to wait for each handshake.
//
// Thousands of hosts dial at the same moment, after a broker's restart or to report one revocation. If each gave up
// early and dialled again, they would multiply the load. So a busy broker sends the first byte of its handshake at
// once, which tells the host to wait for its turn.
//
// A broker that sends nothing may be frozen, so the host soon moves on to the next. But that broker may just be far
// away. So the host waits longer for a broker that has answered before, and for the last broker on its list.
type hostDialer struct {
	connect dialFunc
	config  *tls.Config
	long    time.Duration
	last    string // the address that is asked last
	// If redials is set, the same address is dialled again after a handshake times out. It is set if the host knows
	// only one broker address. That address may be a load balancer, which can pick another broker next time.
	redials  bool
	answered atomic.Pointer[string] // the address of the broker that last completed a handshake
}

// patience returns how long to wait for the broker's first byte, on the first attempt to connect to an address.
func (d *hostDialer) patience(address string) time.Duration {
	answered := d.answered.Load()
	if !d.redials && (address == d.last || (answered != nil && address == *answered)) {
		return d.long
	}
	return nextDialTimeout
}

func (d *hostDialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, HostPatience)
	defer cancel()
	for patience := d.patience(address); ; patience *= 2 {
		plain, err := d.connect(ctx, network, address)
		if err != nil {
			return nil, err
		}
		conn, err := d.handshake(ctx, &firstByteConn{Conn: plain, patience: patience}, address)
		if !d.redials || !errors.Is(err, errHandshakeTimeout) || 2*patience > d.long || ctx.Err() != nil {
			return conn, err
		}
	}
}

func (d *hostDialer) handshake(ctx context.Context, plain *firstByteConn, address string) (net.Conn, error) {
	config := d.config.Clone()
	config.ServerName, _, _ = net.SplitHostPort(address) // a load balancer may route by SNI; connect has already parsed the address
	config.NextProtos = []string{ProtocolHTTP, ProtocolHost}

	conn := tls.Client(plain, config)
	err := conn.HandshakeContext(ctx)
	if err == nil {
		d.answered.Store(&address)
		return conn, nil
	}

	plain.Close()
	if plain.received.Load() == 1 {
		return nil, errBusy
	}
	return nil, explainHandshake(err)
}

// limitAnswer starts a timer that cancels a request if the broker does not respond in time. Send the request with the
// returned context, and call stop to stop the timer.
//
// For a host, the timer starts only once the connection is established, so that the host keeps its place in a busy
// broker's queue of handshakes.
func (c *Client) limitAnswer(ctx context.Context, cancel context.CancelCauseFunc) (_ context.Context, stop func() bool) {
	timer := time.AfterFunc(c.timeout, func() { cancel(context.DeadlineExceeded) })
	if !c.isHost {
		return ctx, timer.Stop
	}
	timer.Stop() // the dialer has its own timeout
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { timer.Reset(c.timeout) }}), timer.Stop
}

// firstByteConn limits the time from its first write until the first byte of the answer.
type firstByteConn struct {
	net.Conn
	patience time.Duration
	received atomic.Int64 // the number of bytes read so far
}

// Write starts the deadline if nothing has been received yet.
func (c *firstByteConn) Write(b []byte) (int, error) {
	if c.received.Load() == 0 {
		_ = c.SetDeadline(time.Now().Add(c.patience)) // if the connection is closed, the Write below reports the error
	}
	return c.Conn.Write(b)
}

// Read clears the deadline when the first byte arrives.
func (c *firstByteConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if total := c.received.Add(int64(n)); n > 0 && total == int64(n) {
		_ = c.SetDeadline(time.Time{})
	}
	return n, err
}
