package server

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http/httptest"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

// lineChannel hands each line of a log to the test.
type lineChannel chan string

func (c lineChannel) Write(line []byte) (int, error) {
	c <- string(bytes.TrimSpace(line))
	return len(line), nil
}

// startBalancer starts a load balancer that relays connections to the address to, and returns its own address. pass
// sets up or wraps both ends of each connection first.
func startBalancer(t *testing.T, to string, pass func(caller, broker net.Conn) (net.Conn, net.Conn)) string {
	front, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { front.Close() })
	go func() {
		for caller, err := front.Accept(); err == nil; caller, err = front.Accept() {
			if back, err := net.Dial("tcp", to); err == nil {
				caller, back := pass(caller, back)
				go func() { io.Copy(back, caller); back.Close() }()
				go func() { io.Copy(caller, back); caller.Close() }()
			}
		}
	}()
	return front.Addr().String()
}

func TestLoadBalancerThatTerminatesTLSOrUsesPROXYProtocolIsDiagnosed(t *testing.T) {
	web := httptest.NewTLSServer(nil) // for its certificate
	web.Close()
	type pass = func(caller, broker net.Conn) (net.Conn, net.Conn)
	sends := func(header string) pass {
		return func(caller, broker net.Conn) (net.Conn, net.Conn) {
			io.WriteString(broker, header)
			return caller, broker
		}
	}
	endsTLS := func(newest uint16, protocols []string, check func(broker net.Conn)) pass {
		return func(caller, broker net.Conn) (net.Conn, net.Conn) {
			check(broker)
			secure := tls.Server(caller, &tls.Config{Certificates: web.TLS.Certificates, MaxVersion: newest, NextProtos: protocols})
			secure.Handshake() // the client refuses it
			return secure, broker
		}
	}
	plainCheck := func(broker net.Conn) { io.WriteString(broker, "GET /healthz HTTP/1.1\r\n\r\n") }
	tlsCheck := func(broker net.Conn) { tls.Client(broker, &tls.Config{InsecureSkipVerify: true}).Handshake() }
	for name, c := range map[string]struct {
		pass         pass
		told, logged string
	}{
		"PROXY, version 1": {sends("PROXY TCP4 10.0.0.1 10.0.0.2 1 2\r\n"), "uses the PROXY protocol", "a PROXY header"},
		"PROXY, version 2": {sends("\r\n\r\n\x00\r\nQUIT\n\x20\x00\x00\x00"), "uses the PROXY protocol", "a PROXY header"},
		"TLS with ALPN":    {endsTLS(tls.VersionTLS13, []string{"http/1.1"}, plainCheck), "terminates TLS", "HTTP without TLS"},
		"TLS without ALPN": {endsTLS(tls.VersionTLS13, nil, tlsCheck), "terminates TLS", "TLS without ALPN"},
		"TLS 1.2":          {endsTLS(tls.VersionTLS12, nil, plainCheck), "terminates TLS", "HTTP without TLS"},
	} {
		t.Run(name, func(t *testing.T) {
			d := brokertest.New(t, nil)
			lines := make(lineChannel, 8)
			own, errOwn := api.SelfSigned(rand.Reader, d.BrokerKey)
			port, errPort := net.Listen("tcp", "127.0.0.1:0")
			if errOwn != nil || errPort != nil {
				t.Fatal(errOwn, errPort)
			}
			front := NewListener(port, api.ServerTLS(own, func() []statement.Key { return nil }),
				slog.New(slog.NewTextHandler(lines, nil)))
			go front.Run(t.Context())
			client, err := api.NewClient(api.Config{Policy: d.Chain.Current(),
				Address: startBalancer(t, port.Addr().String(), c.pass)})
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			err = client.Health(t.Context())
			if refusal, is := err.(*broker.Error); !is || refusal.Hint != api.PlainTCPHint ||
				!strings.Contains(refusal.Msg, c.told) || api.IsWrongBroker(err) {
				t.Fatalf("the client says %#v, want %q", err, c.told)
			}
			if line := <-lines; !strings.Contains(line, c.logged) {
				t.Errorf("the broker logs %s, want %q", line, c.logged)
			}
			front.logBalancer(port.Addr(), api.ErrNoProtocol)
			if len(lines) > 0 {
				t.Errorf("a second line at once: %s", <-lines)
			}
		})
	}
}
