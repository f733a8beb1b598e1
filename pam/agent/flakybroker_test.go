//go:build root && slow

package agent

import (
	"math"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/server/servertest"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster"
)

// flakyBroker is a real broker whose streams a test can break between any two frames.
type flakyBroker struct {
	t          *testing.T
	node       *cluster.Node
	address    string
	framesLeft atomic.Int64 // negative once a frame has been lost
}

func startFlakyBroker(t *testing.T, d *brokertest.Deployment) *flakyBroker {
	started := servertest.Start(d, brokertest.Now)
	listener := servertest.Listen(t)
	b := &flakyBroker{t: t, node: started.Node, address: listener.Addr().String()}
	b.breakAfter(math.MaxInt64)
	servertest.ServeHandler(t, listener, d.BrokerKey, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "watch") {
			w = flakyStream{w, b}
		}
		started.API.ServeHTTP(w, r)
	})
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

// flakyStream is the response writer that breaks a stream. It assumes that the server writes each frame with one call.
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
