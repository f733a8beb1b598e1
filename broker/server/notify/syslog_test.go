package notify

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http/httptest"
	"testing"
)

// An rsyslog 8.2302 that gets SIGTERM during a batch ends TLS in good order, and its kernel then resets the connection.
func TestASyslogBatchIsSentAgainAfterOneReset(t *testing.T) {
	borrowed := httptest.NewTLSServer(nil) // for its certificate
	borrowed.Close()
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: borrowed.TLS.Certificates})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	roots := x509.NewCertPool()
	roots.AddCert(borrowed.Certificate())
	s := &syslog{address: listener.Addr().String(), dialer: tls.Dialer{Config: &tls.Config{RootCAs: roots}}}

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
