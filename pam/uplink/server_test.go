package uplink_test

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/uplink/link"
	"pim-ssh/pam/uplink/uplinktest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// host is root's client of a real uplink. The broker of its deployment is an HTTP handler of the test.
type host struct {
	*link.Client
	deployment *brokertest.Deployment
	identity   statement.Key
}

// connect returns a host whose broker is handler. The server has the broker's key if rightKey is true, and another key
// otherwise.
func connect(t *testing.T, rightKey bool, handler http.HandlerFunc) host {
	return connectWith(t, statement.Ed25519, rightKey, handler)
}

func connectWith(t *testing.T, keyType statement.KeyType, rightKey bool, handler http.HandlerFunc) host {
	deployment := brokertest.New(t, nil)
	key := deployment.BrokerKey
	if !rightKey {
		_, key, _ = ed25519.GenerateKey(nil)
	}
	own, err := api.SelfSigned(rand.Reader, key)
	must(t, err)
	server := httptest.NewUnstartedServer(handler)
	server.TLS = api.ServerTLS(own, func() []statement.Key { return nil })
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	identity, public, err := keyType.NewKey(rand.Reader)
	must(t, err)
	client, err := uplinktest.Start(t).Open(t.Context(),
		link.Route{Brokers: deployment.Chain.Current().Brokers, Address: server.Listener.Addr().String()}, identity)
	must(t, err)
	t.Cleanup(client.Close)
	return host{client, deployment, public}
}

func TestBrokerCallsShareOneConnectionAuthenticatedByTheHostsKey(t *testing.T) {
	for _, keyType := range []statement.KeyType{statement.Ed25519, statement.P256, statement.P384} {
		t.Run(string(keyType), func(t *testing.T) { submitTwice(t, keyType) })
	}
}

func submitTwice(t *testing.T, keyType statement.KeyType) {
	requests := make(chan *http.Request, 2)
	h := connectWith(t, keyType, true, func(w http.ResponseWriter, r *http.Request) {
		requests <- r
		_ = json.MarshalWrite(w, api.Answer{Index: 9})
	})
	for range 2 {
		if index, err := h.Submit(t.Context(), h.deployment.Chain.Proofs()[0]); index != 9 || err != nil {
			t.Fatalf("index %d, %v", index, err)
		}
	}
	first := <-requests
	second := <-requests
	if shown, _ := api.PeerKey(*first.TLS); shown != h.identity || first.RemoteAddr != second.RemoteAddr {
		t.Errorf("another key, or two connections: %s, %s", first.RemoteAddr, second.RemoteAddr)
	}
}

func TestBrokerRefusalsArePassedOnToAgent(t *testing.T) {
	h := connect(t, true, func(w http.ResponseWriter, r *http.Request) {
		refusal := &broker.Error{Kind: broker.Denied, Msg: "no", Hint: api.HintUnknownHost}
		if strings.Contains(r.URL.Path, "tile") {
			refusal = &broker.Error{Kind: broker.Missing}
		}
		status, problem := api.ProblemOf(refusal)
		w.WriteHeader(status)
		_ = json.MarshalWrite(w, problem)
	})
	if _, err := h.Watch(t.Context(), nil, new(hoststate.Feed)); !link.IsUnknownHost(err) || broker.KindOf(err) != broker.Denied {
		t.Errorf("a stream: %v", err)
	}
	if _, err := h.AuditLog(t.Context())("tile/0/000"); !errors.Is(err, fs.ErrNotExist) || link.IsUnknownHost(err) {
		t.Errorf("a tile: %v", err)
	}
}

func TestUnverifiedBrokerIsAskedForPoliciesWithoutSeeingTheHostsKey(t *testing.T) {
	shown := make(chan []statement.Proof, 1)
	h := connect(t, false, func(w http.ResponseWriter, r *http.Request) {
		if len(r.TLS.PeerCertificates) > 0 {
			t.Error("the host's key was shown to a stranger")
		}
		_ = json.MarshalWrite(w, api.Policies{Policies: <-shown})
	})
	if _, err := h.Policies(t.Context(), 0); !link.IsWrongBroker(err) {
		t.Errorf("with pinned keys: %v", err)
	}
	shown <- h.deployment.Chain.Proofs()
	var got []statement.Proof
	h.UnverifiedPolicies(t.Context(), 0, func(proofs []statement.Proof) { got = proofs })
	if len(got) != 1 || got[0].Hash() != h.deployment.Chain.Proofs()[0].Hash() {
		t.Errorf("got %d policies", len(got))
	}
}

func TestStreamRelaysBrokerUpdatesAndHostStateUntilItsSessionEnds(t *testing.T) {
	lines := make(chan string)
	h := connect(t, true, func(w http.ResponseWriter, r *http.Request) {
		defer close(lines)
		control := http.NewResponseController(w)
		_ = control.EnableFullDuplex()
		_, _ = io.WriteString(w, strings.Repeat("x", 2*watch.MaxFrame)+"\n"+`{"index":7,"beat":"2026-01-01T00:00:00Z"}`+"\n")
		_ = control.Flush()
		for states := bufio.NewScanner(r.Body); states.Scan(); {
			lines <- states.Text()
		}
	})
	feed := new(hoststate.Feed)
	stream, err := h.Watch(t.Context(), nil, feed)
	must(t, err)
	defer stream.Close()
	if _, err := stream.Next(); !errors.As(err, new(*watch.BadFrame)) {
		t.Errorf("a frame that is too large: %v", err)
	}
	if frame, err := stream.Next(); err != nil || frame.Beat == 0 {
		t.Errorf("the frame behind it: %+v, %v", frame, err)
	}
	state := hoststate.State{Version: "9.9.9"}
	feed.Publish(state)
	if !strings.Contains(<-lines, "9.9.9") {
		t.Error("the state did not arrive")
	}
	feed.Publish(state)
	if <-lines != "" {
		t.Error("the same state was not an empty line")
	}
	h.Close()
	if _, open := <-lines; open {
		t.Error("the broker's stream goes on")
	}
}

func TestACallEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	h := connect(t, true, func(_ http.ResponseWriter, r *http.Request) {
		cancel()
		<-r.Context().Done()
		close(ended)
	})
	if err := h.Health(ctx); broker.KindOf(err) != broker.Unavailable || errors.Is(err, link.ErrDown) {
		t.Errorf("got %v", err)
	}
	<-ended
}

func TestAgentOfAnotherVersionGetsRestartHint(t *testing.T) {
	conn, err := net.Dial("unix", uplinktest.Start(t).Socket)
	must(t, err)
	defer conn.Close()
	must(t, link.Write(conn, link.KindCall, fmt.Appendf(nil, `{"version":%d,"op":"open"}`, link.Version+1)))
	if kind, body, err := link.Read(conn, 1000); kind != link.KindFailed || !strings.Contains(string(body), "systemctl restart pim-hostd") {
		t.Errorf("%q %s %v", kind, body, err)
	}
}
