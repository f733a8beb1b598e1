package api

import (
	"context"
	"errors"
	"net"
	"sync"
)

// LastAddresses remembers the IP address at which each broker was last reached, and dials it while DNS does not answer.
// A wrong address is harmless, because TLS verifies the broker's key. The zero value is ready.
type LastAddresses struct{ byName sync.Map }

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

func (l *LastAddresses) around(connect dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := connect(ctx, network, address)
		if err == nil {
			l.byName.Store(address, conn.RemoteAddr().String())
			return conn, nil
		}
		last, isKnown := l.byName.Load(address)
		if dns, is := errors.AsType[*net.DNSError](err); is && !dns.IsNotFound && isKnown {
			if conn, err := connect(ctx, network, last.(string)); err == nil {
				return conn, nil
			}
		}
		return nil, err
	}
}
