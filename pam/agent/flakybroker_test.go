//go:build root && slow

package agent

import (
	"crypto/rand"
	"crypto/tls"
	"io"
	"log"
	"log/slog"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/server"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster"
	clusterstorage "pim-ssh/cluster/storage"
	"pim-ssh/cluster/transport"
)

// flakyBroker is a real broker whose streams can be made to break between any two frames.
type flakyBroker struct {
	t          *testing.T
	node       *cluster.Node
	address    string
	framesLeft atomic.Int64 // negative once a frame has been lost
}

func startFlakyBroker(t *testing.T, d *brokertest.Deployment) *flakyBroker {
	b := &flakyBroker{t: t}
	b.breakAfter(math.MaxInt64)
	dir := t.TempDir()
	raft, err := net.Listen("tcp", "127.0.0.1:0")
	b.must(err)
	b.must(clusterstorage.Bootstrap(clusterstorage.Options{Name: "b1", Dir: dir, Now: brokertest.Now, Log: io.Discard}, d.Chain.Proofs()))
	b.node, err = cluster.Open(cluster.Config{Name: "b1", Dir: dir, Now: brokertest.Now, Log: io.Discard,
		Network: transport.Network{Listener: raft}})
	b.must(err)
	t.Cleanup(func() { b.node.Close() })
	b.must(b.node.Ready(t.Context()))

	handler := server.New(server.Config{Cluster: b.node, CA: d.CA, Now: brokertest.Now, Random: rand.Reader, Log: slog.New(slog.DiscardHandler)})
	front := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "watch") {
			w = flakyStream{w, b}
		}
		handler.ServeHTTP(w, r)
	}))
	own, err := api.SelfSigned(rand.Reader, d.BrokerKey)
	b.must(err)
	front.Config.ErrorLog = log.New(io.Discard, "", 0)
	front.TLS = api.ServerTLS(own, func() []statement.Key { return nil })
	front.TLS.Certificates = []tls.Certificate{own}
	front.StartTLS()
	t.Cleanup(front.Close)
	t.Cleanup(front.CloseClientConnections)
	b.address = front.Listener.Addr().String()
	return b
}

func (b *flakyBroker) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *flakyBroker) submit(p statement.Proof) {
	b.t.Helper()
	command, err := fsm.CommandFor(p, brokertest.Now())
	b.must(err)
	_, err = b.node.Propose(b.t.Context(), command)
	b.must(err)
}

func (b *flakyBroker) breakAfter(frames int64) { b.framesLeft.Store(frames) }

func (b *flakyBroker) healIfBroken() {
	if b.framesLeft.Load() < 0 {
		b.breakAfter(math.MaxInt64)
	}
}

// flakyStream relies on the server to write each frame with one call.
type flakyStream struct {
	http.ResponseWriter
	broker *flakyBroker
}

func (s flakyStream) Unwrap() http.ResponseWriter { return s.ResponseWriter }

func (s flakyStream) Write(frame []byte) (int, error) {
	if s.broker.framesLeft.Add(-1) < 0 {
		return 0, net.ErrClosed
	}
	return s.ResponseWriter.Write(frame)
}
