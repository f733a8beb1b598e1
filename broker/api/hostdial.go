package api

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"time"
)

// ProtocolHost is what hosts offer beside ProtocolHTTP. No broker selects it, and it proves nothing. It says that the
// caller's handshake may wait behind those of other hosts, so that people and brokers need not.
const ProtocolHost = "pim-host/1"

// HostPatience is the longest time that a host waits for a handshake.
const HostPatience = answerTimeout

var errHandshakeTimeout = errors.New("TLS handshake timeout")

// hostDialer makes the TLS connections of a host.
//
// Thousands of hosts dial at the same moment, after a broker's restart or to report one revocation. If each gave up
// early and dialled again, brokers would shake hands with hosts that have left. So a host waits for its turn at a broker
// that has answered it before, and at the last one that it can ask. It leaves any other soon: that one may be frozen.
type hostDialer struct {
	connect     func(ctx context.Context, network, address string) (net.Conn, error)
	config      *tls.Config
	short, long time.Duration
	last        string                 // the address that is asked last
	answered    atomic.Pointer[string] // the address of the newest handshake that succeeded
}

func (d *hostDialer) patience(address string) time.Duration {
	if answered := d.answered.Load(); address == d.last || answered != nil && address == *answered {
		return d.long
	}
	return d.short
}

func (d *hostDialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	plain, err := d.connect(ctx, network, address)
	if err != nil {
		return nil, err
	}
	config := d.config.Clone()
	config.ServerName, _, _ = net.SplitHostPort(address) // a balancer may choose by it; connect has parsed it
	config.NextProtos = []string{ProtocolHTTP, ProtocolHost}
	conn := tls.Client(plain, config)
	ctx, cancel := context.WithTimeout(ctx, d.patience(address))
	defer cancel()
	if err := conn.HandshakeContext(ctx); err != nil {
		plain.Close()
		if errors.Is(err, context.DeadlineExceeded) {
			return nil, errHandshakeTimeout
		}
		return nil, explainHandshake(err)
	}
	d.answered.Store(&address)
	return conn, nil
}
