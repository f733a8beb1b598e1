package server

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

// TestSlowHugeAndIdleClientsAreDisconnected has each kind of bad client wait until the broker disconnects it.
func TestSlowHugeAndIdleClientsAreDisconnected(t *testing.T) {
	t.Parallel() // it waits
	s := newTestBroker(t, nil, nil)
	pins := []statement.Key{s.deployment.Chain.Current().Brokers["b1"].Identity}
	plain := func() net.Conn {
		conn, err := net.Dial("tcp", s.address)
		if err != nil {
			t.Error(err)
		}
		return conn
	}
	secure := func() net.Conn {
		conn, err := s.dial(api.ClientTLS(api.ProtocolHTTP, pins, nil))
		if err != nil {
			t.Error(err)
		}
		return conn
	}
	var all sync.WaitGroup
	for name, try := range map[string]struct {
		dial func() net.Conn
		says string
		more func(net.Conn) // goes on while the server waits
	}{
		"nothing at all":           {plain, "", nil},
		"half a handshake":         {plain, "\x16\x03\x01", nil},
		"no TLS":                   {plain, "GET / HTTP/1.1\r\n\r\n", nil},
		"a handshake and silence":  {secure, "", nil},
		"half a header":            {secure, "GET /v1/policy HTTP/1.1\r\nHost: b1\r\n", nil},
		"a header a byte a second": {secure, "GET /v1/policy HTTP/1.1\r\nX: ", sendSlowly},
		"a body that never comes": {secure,
			"POST /v1/statements HTTP/1.1\r\nHost: b1\r\nContent-Length: 1000\r\n\r\n{", nil},
		"a body a byte a second": {secure,
			"POST /v1/statements HTTP/1.1\r\nHost: b1\r\nContent-Length: 1000\r\n\r\n{", sendSlowly},
		"a header without end": {secure, "GET /v1/policy HTTP/1.1\r\nX: " + strings.Repeat("x", 2*maxHeader), nil},
	} {
		all.Go(func() {
			conn := try.dial()
			defer conn.Close()
			if _, err := io.WriteString(conn, try.says); err != nil {
				return // disconnected while it wrote
			}
			if try.more != nil {
				go try.more(conn)
			}
			if err := conn.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
				t.Error(err)
			}
			_, err := io.Copy(io.Discard, conn)
			if timeout, is := err.(interface{ Timeout() bool }); is && timeout.Timeout() {
				t.Errorf("%s: still there", name)
			}
		})
	}
	all.Wait()
}

// sendSlowly sends a byte a second until the connection is closed.
func sendSlowly(conn net.Conn) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for range tick.C {
		if _, err := conn.Write([]byte("x")); err != nil {
			return
		}
	}
}

// TestHugeBodyIsRefused sends more than a statement may have, with and without Content-Length.
func TestHugeBodyIsRefused(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	huge := strings.Repeat("x", api.MaxPolicyBody+1)
	for name, body := range map[string]io.Reader{"announced": strings.NewReader(huge),
		"chunked": io.MultiReader(strings.NewReader(huge))} {
		if status, output := s.request("POST", "/v1/statements", nil, body); status != 400 {
			t.Errorf("%s: %d %s", name, status, output)
		}
	}
}

// TestConnectionsPerAddressAreLimited opens more than allowed: the oldest are closed, a new one is served, and an open
// stream stays.
func TestConnectionsPerAddressAreLimited(t *testing.T) {
	s := newTestBroker(t, nil, func(_ *Server, front *Listener) { front.connections.perAddress = 20 })
	stream, err := s.clientOf("alice").Watch(t.Context(), nil)
	s.must(err)
	defer stream.Close()
	pins := []statement.Key{s.deployment.Chain.Current().Brokers["b1"].Identity}
	var open []*tls.Conn
	for range 60 {
		conn, err := s.dial(api.ClientTLS(api.ProtocolHTTP, pins, nil))
		s.must(err)
		defer conn.Close()
		open = append(open, conn)
	}
	closed := make(chan error, len(open))
	for _, conn := range open {
		s.must(conn.SetReadDeadline(time.Now().Add(time.Minute)))
		go func() { _, err := conn.Read(make([]byte, 1)); closed <- err }()
	}
	for n := range 40 { // which ones depends on the scheduler
		if err := <-closed; errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("%d of %d connections were closed", n, len(open))
		}
	}
	if _, err := s.clientOf("erin").Whoami(t.Context()); err != nil {
		t.Errorf("somebody else at that address: %v", err)
	}
	s.mustSubmit(s.deployment.SignRequest("alice", "web-deploy", "web1", 60, s.deployment.Keys["alice"], nil))
	for {
		frame, err := stream.Next()
		s.must(err)
		if strings.Contains(string(frame.Event), `"kind":"RequestFiled"`) {
			break
		}
	}
	s.listener.connections.mu.Lock()
	defer s.listener.connections.mu.Unlock()
	if count := s.listener.connections.open; count > 20 {
		t.Errorf("%d connections", count)
	}
}

// TestNewConnectionAtTheLimitReplacesTheLongestIdleOne also checks that there is no room when every connection must be
// kept.
func TestNewConnectionAtTheLimitReplacesTheLongestIdleOne(t *testing.T) {
	p := newConnections(3, 2)
	at := func(address string) *connection {
		return p.add(idleConn{address})
	}
	first := at("192.0.2.1:1")
	second := at("192.0.2.1:2")
	first.keep()
	if third := at("192.0.2.1:3"); third == nil || !second.removed || p.open != 2 {
		t.Errorf("the idle one at the same address was not replaced: %d open", p.open)
	} else {
		third.keep()
	}
	if at("192.0.2.1:4") != nil {
		t.Error("one that must be kept was replaced")
	}
	other := at("192.0.2.2:1")
	another := at("192.0.2.3:1")
	if another == nil || !other.removed {
		t.Error("the longest idle one was not replaced")
	}
	first.markUsed() // may be replaced again, and was used later than another
	if at("192.0.2.4:1") == nil || !another.removed || first.removed {
		t.Errorf("another gone: %t, first gone: %t", another.removed, first.removed)
	}
	for _, c := range []*connection{first, second, other} {
		c.Close()
		c.Close()
	}
	if p.open != 2 || len(p.from) != 2 {
		t.Errorf("%d open, from %d", p.open, len(p.from))
	}
}

// idleConn is a fake connection that has an address and transfers nothing.
type idleConn struct{ addr string }

func (f idleConn) RemoteAddr() net.Addr             { return f }
func (f idleConn) LocalAddr() net.Addr              { return f }
func (f idleConn) Network() string                  { return "tcp" }
func (f idleConn) String() string                   { return f.addr }
func (f idleConn) Close() error                     { return nil }
func (f idleConn) Read([]byte) (int, error)         { return 0, io.EOF }
func (f idleConn) Write([]byte) (int, error)        { return 0, io.EOF }
func (f idleConn) SetDeadline(time.Time) error      { return nil }
func (f idleConn) SetReadDeadline(time.Time) error  { return nil }
func (f idleConn) SetWriteDeadline(time.Time) error { return nil }
