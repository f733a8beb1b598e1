package api

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
)

func TestHostUsesShortDialTimeoutForAllButLastBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dialled := make(chan time.Duration, 3)
		start := time.Now()
		client, err := NewClient(Config{Identity: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)),
			Policy: &policy.Document{Brokers: map[statement.BrokerName]policy.Broker{
				"b1": {Address: "b1:7443"}, "b2": {Address: "b2:7443"}, "b3": {Address: "b3:7443"}}},
			Dial: func(context.Context, string, string) (net.Conn, error) {
				dialled <- time.Since(start)
				frozen, _ := net.Pipe()
				return frozen, nil
			}})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		_, err = client.RecordOnce(t.Context())("checkpoint")
		got := []time.Duration{<-dialled, <-dialled, <-dialled, time.Since(start)}
		want := []time.Duration{0, nextDialTimeout, 2 * nextDialTimeout, 2*nextDialTimeout + nextAnswerTimeout}
		if !unavailable(err) || !slices.Equal(got, want) {
			t.Errorf("dialled and gave up at %v, want %v: %v", got, want, err)
		}
	})
}

// newHostClient returns a host's client. Each function in serve handles one of the connections that the client opens.
func newHostClient(t *testing.T, brokers int, serve ...func(net.Conn, *tls.Config)) *Client {
	return newClient(t, hostConfig(t, brokers, serve...))
}

func hostConfig(t *testing.T, brokers int, serve ...func(net.Conn, *tls.Config)) Config {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	own, err := SelfSigned(rand.Reader, key)
	if err != nil {
		t.Fatal(err)
	}
	pin, _ := statement.KeyOfPublic(key.Public())
	all := []fakeBroker{{t, "b1:7443", pin}, {t, "b2:7443", pin}}
	return Config{Identity: key, Policy: policyWith(all[:brokers]...),
		Dial: func(context.Context, string, string) (net.Conn, error) {
			if len(serve) == 0 {
				return nil, errors.New("one connection too many")
			}
			near, far := net.Pipe()
			t.Cleanup(func() { far.Close() })
			go serve[0](far, ServerTLS(own, nil))
			serve = serve[1:]
			return near, nil
		}}
}

func frozen(conn net.Conn, _ *tls.Config) { io.Copy(io.Discard, conn) }

// streaming returns a connection handler that sends the parts of a response five seconds apart, and then stops responding.
func streaming(parts ...string) func(net.Conn, *tls.Config) {
	return func(plain net.Conn, config *tls.Config) {
		conn := tls.Server(plain, config)
		conn.Read(make([]byte, 4096))
		io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\n")
		for _, part := range parts {
			time.Sleep(watch.BeatEvery * time.Second)
			io.WriteString(conn, part)
		}
		frozen(plain, nil)
	}
}

func TestHostBehindLoadBalancerReconnectsWhenBrokerHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := newHostClient(t, 1, streaming("a slow ", "frame\n"), frozen, streaming())
		stream, err := host.Watch(t.Context(), nil)
		if err == nil {
			_, err = stream.NextLine()
		}
		if err != nil {
			t.Fatal(err)
		}
		frozenAt := time.Now()
		stream.NextLine()
		stream.Close()
		stream, err = host.Watch(t.Context(), nil)
		if took := time.Since(frozenAt); err != nil || took != 9*time.Second {
			t.Fatalf("the next stream after %s: %v", took, err)
		}
		stream.Close()
	})
}

func TestClientBehindLoadBalancerRetriesStalledHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := hostConfig(t, 1, frozen, func(plain net.Conn, config *tls.Config) {
			conn := tls.Server(plain, config)
			conn.Read(make([]byte, 4096))
			io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")
			frozen(plain, nil)
		})
		config.Identity = nil
		if _, err := newClient(t, config).Policies(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
	})
}

// lateConn is a connection that pauses once, after it has written the first byte.
type lateConn struct {
	net.Conn
	pause time.Duration
}

func (c *lateConn) Write(b []byte) (int, error) {
	c.Conn.Write(b[:1])
	time.Sleep(c.pause)
	c.pause = 0
	n, err := c.Conn.Write(b[1:])
	return n + 1, err
}

func TestAHostWaitsForABusyOrDistantBroker(t *testing.T) {
	busy := func(conn net.Conn, config *tls.Config) { streaming()(&lateConn{conn, 12 * time.Second}, config) }
	distant := func(conn net.Conn, config *tls.Config) {
		time.Sleep(3 * time.Second)
		streaming()(conn, config)
	}
	synctest.Test(t, func(t *testing.T) {
		for sentence, host := range map[string]*Client{
			"its only broker is busy":    newHostClient(t, 1, busy),
			"its first broker is busy":   newHostClient(t, 2, busy),
			"its only broker is distant": newHostClient(t, 1, distant, distant, distant),
		} {
			stream, err := host.WatchAsHost(t.Context(), nil, new(hoststate.Feed))
			if err != nil {
				t.Fatalf("%s: %v", sentence, err)
			}
			stream.Close()
		}
	})
}
