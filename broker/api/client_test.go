package api

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf8"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/ports"
)

// fakeBroker is a TLS server with a broker's key that answers as a test wants, as an attacker's broker could.
type fakeBroker struct {
	t       *testing.T
	address string
	key     statement.Key
}

func newFakeBroker(t *testing.T, answer http.HandlerFunc) fakeBroker {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	own, err := SelfSigned(rand.Reader, private)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := tls.Listen("tcp", "127.0.0.1:0", ServerTLS(own, func() []statement.Key { return nil }))
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: answer, ErrorLog: log.New(io.Discard, "", 0)}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	shown, err := ssh.NewPublicKey(public)
	if err != nil {
		t.Fatal(err)
	}
	key, err := statement.KeyOf(shown)
	if err != nil {
		t.Fatal(err)
	}
	return fakeBroker{t, listener.Addr().String(), key}
}

// policyWith returns a policy that lists these brokers as b1, b2 and so on.
func policyWith(brokers ...fakeBroker) *policy.Document {
	doc := &policy.Document{Brokers: map[statement.BrokerName]policy.Broker{}}
	for i, b := range brokers {
		doc.Brokers[statement.BrokerName(fmt.Sprintf("b%d", i+1))] = policy.Broker{Address: b.address, Identity: b.key}
	}
	return doc
}

func newClient(t *testing.T, config Config) *Client {
	t.Helper()
	c, err := NewClient(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func answerWith(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		io.WriteString(w, body)
	}
}

// TestClientTriesTheNextBrokerUntilOneAnswers has a dead, a foreign and an unavailable broker before one that answers.
func TestClientTriesTheNextBrokerUntilOneAnswers(t *testing.T) {
	t.Parallel() // it waits
	unused, err := ports.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	good := newFakeBroker(t, answerWith(200, `{"policies":[]}`))
	dead := fakeBroker{t, "127.0.0.1:" + unused, good.key}
	foreign := newFakeBroker(t, answerWith(200, `{"policies":[]}`))
	foreign.key = good.key
	busy := newFakeBroker(t, answerWith(503, `{"kind":"unavailable","message":"no leader","hint":""}`))
	if _, err := newClient(t, Config{Policy: policyWith(dead, foreign, busy, good)}).Policies(t.Context(),
		0); err != nil {
		t.Errorf("with one that answers: %v", err)
	}
	_, err = newClient(t, Config{Policy: policyWith(dead, foreign, busy)}).Policies(t.Context(), 0)
	if broker.KindOf(err) != broker.Unavailable {
		t.Errorf("with none that answers: %v", err)
	}
}

// A client goes to the leader that a follower names, if the policy has it. It tries an unavailable one only once.
func TestClientIsRedirectedToLeaderOnlyIfPolicyListsThatBroker(t *testing.T) {
	for name, c := range map[string]struct {
		status int
		listed bool
		want   int32
	}{
		"it answers":        {200, true, 3},
		"it is unavailable": {503, true, 1},
		"it is not listed":  {200, false, 0},
	} {
		var calls atomic.Int32
		leader := newFakeBroker(t, func(w http.ResponseWriter, r *http.Request) {
			calls.Add(1)
			answerWith(c.status, map[int]string{200: `{"policies":[]}`,
				503: `{"kind":"unavailable","message":"no leader","hint":""}`}[c.status])(w, r)
		})
		brokers := []fakeBroker{newFakeBroker(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set(HeaderLeader, leader.address)
			answerWith(200, `{"policies":[]}`)(w, r)
		})}
		if c.listed {
			brokers = append(brokers, leader)
		}
		client := newClient(t, Config{Policy: policyWith(brokers...)})
		for range 4 {
			if _, err := client.Policies(t.Context(), 0); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		if got := calls.Load(); got != c.want {
			t.Errorf("%s: the leader had %d of 4 calls, want %d", name, got, c.want)
		}
	}
}

// TestClientDoesNotTryAnotherBrokerAfterARefusal has the first broker refuse. The client must not ask the second.
func TestClientDoesNotTryAnotherBrokerAfterARefusal(t *testing.T) {
	no := newFakeBroker(t, answerWith(403, `{"kind":"denied","message":"no","hint":"ask"}`))
	yes := newFakeBroker(t, func(http.ResponseWriter, *http.Request) { t.Error("the next broker was asked") })
	_, err := newClient(t, Config{Policy: policyWith(no, yes)}).Policies(t.Context(), 0)
	if broker.KindOf(err) != broker.Denied {
		t.Errorf("got %v, want denied", err)
	}
}

// TestClientStillChecksBrokersKeyWhenItsAddressIsOverridden calls another address. The client accepts only a broker of
// the policy there.
func TestClientStillChecksBrokersKeyWhenItsAddressIsOverridden(t *testing.T) {
	real := newFakeBroker(t, answerWith(200, `{"policies":[]}`))
	other := newFakeBroker(t, answerWith(200, `{"policies":[]}`))
	if _, err := newClient(t, Config{Policy: policyWith(fakeBroker{t, "b1.invalid:7443", real.key}),
		Address: real.address}).Policies(t.Context(), 0); err != nil {
		t.Errorf("the real broker under another address: %v", err)
	}
	if _, err := newClient(t, Config{Policy: policyWith(real), Address: other.address}).Policies(t.Context(),
		0); broker.KindOf(err) != broker.Unavailable {
		t.Errorf("another broker under that address: %v", err)
	}
}

// TestClientReturnsErrorForMaliciousBrokerResponses has an attacker's broker send wrong answers. The client must not
// panic, follow a redirect or report success.
func TestClientReturnsErrorForMaliciousBrokerResponses(t *testing.T) {
	for name, answer := range map[string]http.HandlerFunc{
		"nothing":        answerWith(200, ""),
		"no JSON":        answerWith(200, "<html>"),
		"a field twice":  answerWith(200, `{"policies":[],"policies":[]}`),
		"trailing data":  answerWith(200, `{"policies":[]}{}`),
		"another status": answerWith(204, ""),
		"a redirect": func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "https://127.0.0.1:1/", http.StatusFound)
		},
		"an error without words":   answerWith(500, ""),
		"an error of another kind": answerWith(403, `{"kind":"unavailable","message":"","hint":""}`),
		"an error of no kind":      answerWith(418, `{"kind":"teapot","message":"","hint":""}`),
		"an answer that breaks off": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "100")
			io.WriteString(w, "{")
		},
		"a gzip bomb nobody asked for": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Encoding", "gzip")
			io.WriteString(w, "\x1f\x8b")
		},
	} {
		t.Run(name, func(t *testing.T) {
			if got, err := newClient(t, Config{Policy: policyWith(newFakeBroker(t, answer))}).Policies(t.Context(),
				0); err == nil {
				t.Errorf("it was taken for %v", got)
			}
		})
	}
}

func TestUnknownFieldsOfANewerBrokerAreIgnored(t *testing.T) {
	answering := func(status int, body string) *Client {
		return newClient(t, Config{Policy: policyWith(newFakeBroker(t, answerWith(status, body)))})
	}
	t.Run("in an answer", func(t *testing.T) {
		got, err := answering(200, `{"new":[1],"brokers":[{"new":{},"name":"b1"}]}`).Cluster(t.Context())
		if err != nil || len(got.Brokers) != 1 || got.Brokers[0].Name != "b1" {
			t.Errorf("got %+v, %v", got, err)
		}
	})
	t.Run("in a refusal", func(t *testing.T) {
		_, err := answering(403, `{"kind":"denied","message":"no","hint":"","new":1}`).Cluster(t.Context())
		if broker.KindOf(err) != broker.Denied {
			t.Errorf("got %v", err)
		}
	})
	t.Run("in a revocation", func(t *testing.T) {
		stream, err := answering(200, `{"index":1,"new":1,"ended":{"new":1,"how":"revoke"}}`+"\n").Watch(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer stream.Close()
		if frame, err := stream.Next(); err != nil || frame.Ended.How != broker.EndedByRevoke {
			t.Errorf("got %+v, %v", frame, err)
		}
	})
}

// TestMalformedFrameEndsStreamWithError reads frames that an attacker's broker made up.
func TestMalformedFrameEndsStreamWithError(t *testing.T) {
	for name, body := range map[string]string{
		"nothing":             "",
		"half a line":         `{"beat":"2026-11-23T08:00:00Z"`,
		"no JSON":             "beat\n",
		"an unknown kind":     `{"index":1,"grant":"root"}` + "\n",
		"a line without end":  strings.Repeat("x", watch.MaxFrame+2),
		"an empty frame":      "{}\n",
		"a checkpoint alone":  `{"index":1,"checkpoint":"pim-ssh/"}` + "\n",
		"a checkpoint astray": `{"event":{},"checkpoint":"pim-ssh/"}` + "\n",
		"two things at once":  `{"index":1,"event":{},"beat":"2026-11-23T08:00:00Z"}` + "\n",
		"a negative position": `{"index":-1,"beat":"2026-11-23T08:00:00Z"}` + "\n",
	} {
		t.Run(name, func(t *testing.T) {
			fake := newFakeBroker(t, answerWith(200, body))
			stream, err := newClient(t, Config{Policy: policyWith(fake)}).Watch(t.Context(), nil)
			if err != nil {
				t.Fatal(err)
			}
			defer stream.Close()
			if frame, err := stream.Next(); err == nil {
				t.Errorf("it was taken for %+v", frame)
			}
		})
	}
}

// TestSilentStreamTimesOut waits until the client gives a silent stream up. Close ends a wait at once.
func TestSilentStreamTimesOut(t *testing.T) {
	t.Parallel() // it waits
	silentFor := func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(200)
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}
	c := newClient(t, Config{Policy: policyWith(newFakeBroker(t, silentFor))})
	stream, err := c.Watch(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { _, err := stream.Next(); ended <- err }()
	closing, err := c.Watch(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	closed := make(chan error, 1)
	go func() { _, err := closing.Next(); closed <- err }()
	closing.Close()
	for _, ends := range []struct {
		what string
		on   chan error
	}{{"closed", closed}, {"silent", ended}} { // in this order
		select {
		case err := <-ends.on:
			if broker.KindOf(err) != broker.Unavailable {
				t.Errorf("%s: %v", ends.what, err)
			}
		case <-time.After(time.Minute):
			t.Errorf("%s: still waiting", ends.what)
		}
		if ends.what == "closed" && len(ended) > 0 {
			t.Error("closing took as long as silence")
		}
	}
}

// TestThreat_AHostileBrokerCannotFloodTheTerminal has a broker refuse with a very long text.
func TestThreat_AHostileBrokerCannotFloodTheTerminal(t *testing.T) {
	long := strings.Repeat("é", 1<<20)
	p := newFakeBroker(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, `{"kind":"denied","message":%q,"hint":%q}`, long, long)
	})
	client, err := NewClient(Config{Policy: policyWith(p)})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	_, err = client.Policies(t.Context(), 0)
	var shown *broker.Error
	if !errors.As(err, &shown) || shown.Kind != broker.Denied {
		t.Fatalf("%.100v", err)
	}
	for what, text := range map[string]string{"message": shown.Msg, "hint": shown.Hint} {
		if len(text) > maxText+len("…") || !utf8.ValidString(text) || !strings.HasSuffix(text, "é…") {
			t.Errorf("the %s has %d bytes and ends with %q", what, len(text), text[max(0, len(text)-8):])
		}
	}
}

// TestBrokerDoesNotForwardATruncatedResponseFromTheLeader has the leader die in the middle of its answer. The broker
// that forwarded the request must not report success.
func TestBrokerDoesNotForwardATruncatedResponseFromTheLeader(t *testing.T) {
	dying := newFakeBroker(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "100")
		io.WriteString(w, `{"index":1`)
	})
	request := httptest.NewRequest(http.MethodPost, "/v1/statements", nil)
	calls := NewPeers(nil)
	defer calls.Close()
	answer, err := calls.Forward(t.Context(), policy.Broker{Address: dying.address, Identity: dying.key}, request,
		[]byte("{}"))
	if err == nil {
		t.Errorf("it was taken for an answer of status %d", answer.Status())
	}
}

func TestErrorDoesNotBlameLoadBalancerIfBrokerHangsUpAfterHandshake(t *testing.T) {
	b := newFakeBroker(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	if err := newClient(t, Config{Policy: policyWith(b)}).Health(t.Context()); err == nil || RouteHint(err) != "" {
		t.Errorf("got %v", err)
	}
}
