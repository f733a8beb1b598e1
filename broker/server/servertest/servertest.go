// Package servertest starts one real broker in the test's process, for tests of the code that talks to brokers. This
// broker publishes no audit log and sends no notifications; for those, run pim-brokerd from testcache.Programs.
package servertest

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"io"
	"io/fs"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/server"
	"pim-ssh/broker/server/mailbox"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/cluster"
	"pim-ssh/cluster/nodetest"
)

// Broker is the broker b1 of a deployment.
type Broker struct {
	Node       *cluster.Node
	API        *server.Server
	deployment *brokertest.Deployment
}

// Start starts a broker that runs until the test ends. To give it a port, call Serve or ServeHandler.
func Start(d *brokertest.Deployment, now func() statement.Time) *Broker {
	d.T.Helper()
	node := nodetest.Start(d, cluster.Config{Now: now})
	d.T.Cleanup(func() { node.Close() })
	handler := server.New(server.Config{
		Cluster:   node,
		CA:        d.CA,
		Identity:  d.Chain.Current().Brokers["b1"].Identity,
		Seal:      signtest.Unsealer(d.BrokerKey),
		AuditLog:  func(string) ([]byte, error) { return nil, fs.ErrNotExist },
		Mailboxes: mailbox.Open(d.T.TempDir()),
		Now:       now,
		Random:    rand.Reader,
		Log:       slog.New(slog.DiscardHandler),
	})
	return &Broker{Node: node, API: handler, deployment: d}
}

// Listen opens a free port on loopback. It is separate from Start, because a test must know the address, and put it in
// the policy, before it starts the broker.
func Listen(t testing.TB) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return listener
}

// Serve serves the broker's API on a listener as pim-brokerd does, until the test ends or calls stop.
func (b *Broker) Serve(listener net.Listener) (stop func()) {
	t := b.deployment.T
	front := server.NewListener(listener, serverTLS(t, b.deployment.BrokerKey), slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { front.Run(ctx) })
	running.Go(func() { b.API.Serve(ctx, front.HTTP()) })

	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// ServeHandler serves a handler over TLS with the given identity key, until the test ends. A handler that wraps
// Broker.API can forge or drop the broker's answers.
func ServeHandler(t testing.TB, listener net.Listener, key ed25519.PrivateKey, handler http.HandlerFunc) {
	front := &httptest.Server{
		Listener: listener,
		Config:   &http.Server{Handler: handler, ErrorLog: log.New(io.Discard, "", 0)},
		TLS:      serverTLS(t, key),
	}
	front.StartTLS()
	t.Cleanup(func() {
		front.CloseClientConnections()
		front.Close()
	})
}

func serverTLS(t testing.TB, key ed25519.PrivateKey) *tls.Config {
	certificate, err := api.SelfSigned(rand.Reader, key)
	if err != nil {
		t.Fatal(err)
	}
	config := api.ServerTLS(certificate, func() []statement.Key { return nil })
	config.Certificates = []tls.Certificate{certificate} // otherwise httptest adds its own
	return config
}
