package brokertest

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// CheckClosesSilentConnection fails if an HTTP client keeps a connection open after a request gave up on a server that
// never answers the TLS handshake. It replaces the client's dialer.
func CheckClosesSilentConnection(t *testing.T, client *http.Client) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer far.Close()
		client.Transport.(*http.Transport).DialContext = func(context.Context, string, string) (net.Conn, error) {
			return near, nil
		}
		client.Timeout = time.Second
		if _, err := client.Get("https://127.0.0.1/"); err == nil {
			t.Fatal("a silent server has answered")
		}
		far.SetReadDeadline(time.Now().Add(time.Hour))
		if _, err := io.Copy(io.Discard, far); err != nil {
			t.Errorf("the connection is still open after an hour: %v", err)
		}
	})
}
