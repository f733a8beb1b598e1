package notify

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func listenForSyslog(t *testing.T) (*syslog, net.Listener) {
	borrowed := httptest.NewTLSServer(nil) // for its certificate
	borrowed.Close()
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: borrowed.TLS.Certificates})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	roots := x509.NewCertPool()
	roots.AddCert(borrowed.Certificate())
	return &syslog{address: listener.Addr().String(), dialer: tls.Dialer{Config: &tls.Config{RootCAs: roots}}}, listener
}

// An rsyslog 8.2302 that gets SIGTERM during a batch ends TLS in good order, and its kernel then resets the connection.
func TestSyslogEventsAreSentAgainAfterOneConnectionReset(t *testing.T) {
	s, listener := listenForSyslog(t)
	for i, c := range []struct{ resets, isDelivered bool }{{false, true}, {true, false}, {false, true}, {true, false},
		{true, true}, {true, true}} {
		go func() {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			defer conn.Close()
			_, _ = io.Copy(io.Discard, conn)
			if c.resets {
				_ = conn.(*tls.Conn).NetConn().(*net.TCPConn).SetLinger(0)
			}
		}()
		if err := s.write(t.Context(), []byte("2 x\n")); (err == nil) != c.isDelivered {
			t.Errorf("connection %d, %+v: %v", i, c, err)
		}
	}
}

// The tests behind the build tag receivers in cmd/pim-brokerd run the real servers.
func TestSyslogDistinguishesCleanCloseFromRejectedConnection(t *testing.T) {
	for name, c := range map[string]struct {
		serve       func(*tls.Conn)
		refusalWait time.Duration
		want        string
	}{
		"Netty closes only when TCP ends": {func(conn *tls.Conn) { io.Copy(io.Discard, conn) }, 0, "<nil>"},
		"a receiver ends TLS with a client that it does not permit": {func(conn *tls.Conn) {
			conn.Handshake()
			conn.CloseWrite()
		}, time.Hour, "closed the connection early"},
		"a port without TLS": {func(conn *tls.Conn) { conn.NetConn().(*net.TCPConn).CloseWrite() }, 0, "port uses TLS"},
	} {
		s, listener := listenForSyslog(t)
		s.refusalWait = c.refusalWait
		go func() {
			if conn, err := listener.Accept(); err == nil {
				defer conn.Close()
				c.serve(conn.(*tls.Conn))
				io.Copy(io.Discard, conn.(*tls.Conn).NetConn())
			}
		}()
		ctx, cancel := context.WithTimeout(t.Context(), sendTimeout)
		if err := s.write(ctx, []byte("2 x\n")); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: %v", name, err)
		}
		cancel()
	}
}
