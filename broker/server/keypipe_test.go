package server

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// listenFor serves each connection to a port on loopback, for the length of the test.
func listenFor(t *testing.T, serve func(net.Conn)) net.Listener {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() { defer conn.Close(); serve(conn) }()
		}
	}()
	return listener
}

func echo(conn net.Conn) { _, _ = io.Copy(conn, conn) }

func TestKeyPipeLeadsToTheIssuersKeysWithinItsLimits(t *testing.T) {
	down := listenFor(t, echo)
	at := map[statement.IssuerName]net.Listener{"echo": listenFor(t, echo), "down": down,
		"endless": listenFor(t, func(conn net.Conn) { _, _ = conn.Write(make([]byte, 2*maxFromProvider)) })}
	s := newTestBroker(t, func(doc *policy.Document) {
		brokertest.NewProvider(t, "listed").AddTo(doc)
		for name, listener := range at {
			doc.Issuers[name] = policy.Issuer{URL: "https://" + string(name) + ".test", KeysURL: "https://" + listener.Addr().String() + "/keys"}
		}
	}, nil)
	down.Close()
	host := s.hostClient("db1")
	open := func(issuer statement.IssuerName) io.ReadWriteCloser {
		pipe, err := host.KeyPipe(t.Context(), issuer)
		s.must(err)
		t.Cleanup(func() { pipe.Close() })
		return pipe
	}

	pipe := open("echo")
	_, err := io.WriteString(pipe, "hello\n")
	s.must(err)
	if line, err := bufio.NewReader(pipe).ReadString('\n'); line != "hello\n" {
		t.Errorf("the echo is %q: %v", line, err)
	}
	go func() { _, _ = pipe.Write(make([]byte, 2*maxToProvider)) }()
	if n, _ := io.Copy(io.Discard, pipe); n > maxToProvider {
		t.Errorf("%d bytes went to the provider", n)
	}
	if n, _ := io.Copy(io.Discard, open("endless")); n != maxFromProvider {
		t.Errorf("%d bytes came from the provider", n)
	}

	for issuer, want := range map[statement.IssuerName]string{"down": "the broker cannot connect to " + down.Addr().String(),
		"listed": "the policy has no issuer", "other": "the policy has no issuer"} {
		if _, err := host.KeyPipe(t.Context(), issuer); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: %v; want %s", issuer, err, want)
		}
	}
	if _, err := s.clientOf("dave").KeyPipe(t.Context(), "echo"); broker.KindOf(err) != broker.Denied {
		t.Errorf("an operator: %v", err)
	}

	for range 10 * rateBurst / keyPipeWeight {
		if pipe, err = host.KeyPipe(t.Context(), "echo"); err != nil {
			break
		}
		pipe.Close()
	}
	if err == nil || !strings.Contains(err.Error(), "too many fetches") {
		t.Errorf("a host that asks all the time: %v", err)
	}
	host = s.hostClient("web1")
	open("echo")
}

func TestKeyPipeGoesThroughAProxy(t *testing.T) {
	proxy := listenFor(t, func(conn net.Conn) {
		request, err := http.ReadRequest(bufio.NewReader(conn))
		if err != nil || request.Method != http.MethodConnect || request.Host != "corp.test:443" ||
			request.Header.Get("Proxy-Authorization") != "Basic cGltOnNlY3JldA==" {
			_, _ = io.WriteString(conn, "HTTP/1.1 407 \r\n\r\n")
			return
		}
		_, _ = io.WriteString(conn, "HTTP/1.1 200 \r\n\r\n")
		echo(conn)
	})
	keys := &url.URL{Scheme: "https", Host: "corp.test"}
	through := &url.URL{Scheme: "http", Host: proxy.Addr().String(), User: url.UserPassword("pim", "secret")}
	conn, err := dialProvider(t.Context(), keys, through)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, _ = io.WriteString(conn, "hello\n")
	if line, err := bufio.NewReader(conn).ReadString('\n'); line != "hello\n" {
		t.Errorf("the echo is %q: %v", line, err)
	}
	through.User = url.UserPassword("pim", "wrong-secret")
	if _, err := dialProvider(t.Context(), keys, through); err == nil || !strings.Contains(err.Error(), "407") ||
		strings.Contains(err.Error(), "secret") {
		t.Errorf("with a wrong password: %v", err)
	}
}
