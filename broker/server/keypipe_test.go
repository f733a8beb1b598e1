package server

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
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

func TestTunnelToIdentityProviderLimitsWhoUsesItHowMuchAndHowOften(t *testing.T) {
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
		"listed": "the policy has no identity provider", "other": "the policy has no identity provider"} {
		if _, err := host.KeyPipe(t.Context(), issuer); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: %v; want %s", issuer, err, want)
		}
	}
	if _, err := s.clientOf("dave").KeyPipe(t.Context(), "echo"); broker.KindOf(err) != broker.Denied {
		t.Errorf("an operator: %v", err)
	}

	for range 10 * senderBurst / keyPipeWeight {
		if pipe, err = host.KeyPipe(t.Context(), "echo"); err != nil {
			break
		}
		pipe.Close()
	}
	if err == nil || !strings.Contains(err.Error(), "too many hosts are fetching") {
		t.Errorf("a host that asks all the time: %v", err)
	}
	host = s.hostClient("web1")
	open("echo")
}

func TestTunnelToIdentityProviderUsesHTTPProxy(t *testing.T) {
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

func TestUsersAndOperatorsAreToldIfHostLacksIdentityProvidersKeys(t *testing.T) {
	s := newTestBroker(t, func(doc *policy.Document) {
		brokertest.NewProvider(t, "corp").AddTo(doc)
		role := doc.Roles["db-admin"]
		role.Approvals.From = append(role.Approvals.From, "corp:leads")
		slices.Sort(role.Approvals.From)
		doc.Roles["db-admin"] = role
	}, nil)
	view, err := s.clientOf("alice").Grant(t.Context(), string(s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")))
	s.must(err)
	feed, _ := s.sendStates("db1")
	for issuer, want := range map[statement.IssuerName]string{"corp": "it is down", "other": ""} {
		s.publish("db1", feed, readyState(hoststate.Finding{ID: string(issuer), What: "it is down", Issuer: issuer}), string(issuer))
		if got, err := s.clientOf("").Login(t.Context(), view.Dossier.Request.Hash(), "db1"); err != nil || got.Refusal.What != want {
			t.Errorf("%s: %+v, %v", issuer, got.Refusal, err)
		}
		all, err := s.clientOf("dave").HostStates(t.Context(), "")
		if err != nil || len(all[0].State.Findings) != 1 || !all[0].State.Granting() {
			t.Errorf("%s: operators see %+v, %v", issuer, all, err)
		}
	}

	s.publish("db1", feed, readyState(hoststate.RefusesEverything("slow", "systemd is slow", "look"),
		hoststate.Finding{ID: "corp", What: "it is down", Issuer: "corp"}), "slow")
	got, err := s.clientOf("").Login(t.Context(), view.Dossier.Request.Hash(), "db1")
	if err != nil || got.Refusal.What != "it is down; also, systemd is slow" {
		t.Errorf("with two causes: %+v, %v", got.Refusal, err)
	}
}
