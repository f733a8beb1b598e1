package link

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"net"
	"time"

	"pim-ssh/broker"
)

// How long the agent waits for the uplink.
const (
	localTimeout = 5 * time.Second  // for steps that involve only the uplink, allowing time for systemd to start it
	callTimeout  = 20 * time.Second // for a call to brokers; the uplink gives up after 15 s
)

// Uplink holds the settings for calling pim-uplink: the path of its Unix socket, and the proxy through which it should
// reach the brokers.
type Uplink struct {
	Socket string
	Proxy  string // the URL of an HTTP proxy, or ""; it may contain a password
}

// conn is the connection of one call.
type conn struct {
	socket net.Conn
	close  func()
	detach func() bool       // call this to stop the socket from being closed when the call's context ends
	failed func(error) error // converts a read or write error for the caller
}

// dial connects and sends a call. The connection is closed when ctx ends.
func (u Uplink) dial(ctx context.Context, call Call) (*conn, error) {
	failed := func(err error) error {
		if ctx.Err() != nil {
			return &broker.Error{Kind: broker.Unavailable, Msg: "no broker answered: " + ctx.Err().Error(), Err: ctx.Err()}
		}
		return down(err)
	}

	call.Version = Version
	call.Proxy = u.Proxy
	body, err := json.Marshal(call)
	if err != nil {
		return nil, fmt.Errorf("cannot encode the call %s: %w", call.Op, err)
	}

	socket, err := (&net.Dialer{Timeout: localTimeout}).DialContext(ctx, "unix", u.Socket)
	if err != nil {
		return nil, failed(err)
	}
	stop := context.AfterFunc(ctx, func() { socket.Close() })
	c := &conn{socket: socket, failed: failed, detach: stop, close: func() { stop(); socket.Close() }}
	if err := c.write(KindCall, body); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *conn) write(kind Kind, body []byte) error {
	// This fails only on a closed socket, and then the write below fails too.
	_ = c.socket.SetWriteDeadline(time.Now().Add(localTimeout))
	if err := Write(c.socket, kind, body); err != nil {
		return c.failed(err)
	}
	return nil
}

// read returns the next message from the uplink. A KindFailed message is converted to an error. The whole message must
// arrive within timeout, unless that is 0.
func (c *conn) read(limit int, timeout time.Duration) (Kind, []byte, error) {
	var deadline time.Time
	if timeout != 0 {
		deadline = time.Now().Add(timeout)
	}
	_ = c.socket.SetReadDeadline(deadline) // This fails only on a closed socket, and then the read below fails too.
	kind, body, err := Read(c.socket, limit)
	switch {
	case err != nil:
		return 0, nil, c.failed(err)
	case kind == KindFailed && len(body) <= maxShort:
		return 0, nil, parseFailure(body)
	}
	return kind, body, nil
}

// expect reads the next message, and fails unless it is of the wanted kind.
func (c *conn) expect(want Kind, limit int, timeout time.Duration) ([]byte, error) {
	kind, body, err := c.read(limit, timeout)
	if err == nil && kind != want {
		return nil, down(fmt.Errorf("it sent a message of kind %q instead of %q", kind, want))
	}
	return body, err
}
