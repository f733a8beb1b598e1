package clustertest

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/json/v2"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/clustertest/network"
)

// These timeouts mirror those of the real API client and of calls between brokers.
const (
	callTimeout    = 6 * time.Second
	leaderTimeout  = 2 * time.Second
	leaderEvery    = 20 * time.Millisecond
	forwardTimeout = 3 * time.Second
)

// answer is a broker's HTTP response.
type answer struct {
	status int
	body   []byte
}

// errNoAnswer means that no response arrived, so the request may or may not have taken effect.
var errNoAnswer = errors.New("no answer")

// call sends a client's request to a broker over the simulated network. The argument "way" is a random number in [0, 1)
// that simulates packet loss: the response is dropped if the number is below the link's loss rate.
func (c *Cluster) call(ctx context.Context, to statement.BrokerName, way float64, request *http.Request) (answer,
	error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	d, _ := c.Network.DrawDelay("", to)
	if err := network.Sleep(ctx, d); err != nil {
		return answer{}, errNoAnswer
	}

	l := c.brokers[to].process()
	if l == nil {
		return answer{}, network.ErrRefused
	}
	got, err := l.serve(ctx, request)
	if err != nil {
		return answer{}, err
	}

	d, _ = c.Network.DrawDelay(to, "")
	if err := network.Sleep(ctx, d); err != nil || way < c.Network.State(to, "").Loss {
		return answer{}, errNoAnswer
	}
	return got, nil
}

// serve handles a client's request on this broker. It forwards writes to the leader, as pim-brokerd does.
func (l *process) serve(ctx context.Context, request *http.Request) (answer, error) {
	links := l.broker.cluster.Network
	if err := links.WaitUnfrozen(ctx, l.broker.Name); err != nil {
		return answer{}, errNoAnswer
	}
	got, err := l.forwardOrHandle(ctx, request)
	if err != nil || l.dead.Load() {
		return answer{}, errNoAnswer
	}
	if err := links.WaitUnfrozen(ctx, l.broker.Name); err != nil || l.dead.Load() {
		return answer{}, errNoAnswer
	}
	return got, nil
}

func (l *process) forwardOrHandle(ctx context.Context, request *http.Request) (answer, error) {
	if request.Method != http.MethodPost {
		return l.handle(ctx, request), nil
	}
	leader := l.waitForLeader(ctx)
	if leader == "" || leader == l.broker.Name {
		return l.handle(ctx, request), nil
	}

	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	var got answer
	err := l.callPeer(ctx, leader, func(there *process) error {
		got = there.handle(ctx, request)
		return nil
	})
	return got, err
}

// waitForLeader returns the leader, or "" if there is none within leaderTimeout.
func (l *process) waitForLeader(ctx context.Context) statement.BrokerName {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	for {
		if leader := l.node.Leader(); leader != "" {
			return leader
		}
		if network.Sleep(ctx, leaderEvery) != nil {
			return ""
		}
	}
}

// handle passes a request to this broker's own HTTP server. The request is cancelled if the process dies.
func (l *process) handle(ctx context.Context, request *http.Request) answer {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(l.ctx, cancel)
	defer stop()
	recorder := httptest.NewRecorder()
	again := request.Clone(ctx)
	if request.GetBody != nil {
		again.Body, _ = request.GetBody() // cannot fail for an in-memory body
	}
	l.edge.ServeHTTP(recorder, again)
	return answer{recorder.Code, recorder.Body.Bytes()}
}

// postRequest builds the HTTP request that submits a signed message.
func postRequest(proof statement.Proof) *http.Request {
	body, err := json.Marshal(proof)
	if err != nil {
		panic(err)
	}
	request := httptest.NewRequest(http.MethodPost, "/v1/statements", bytes.NewReader(body))
	request.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
	request.Header.Set("Content-Type", "application/json")
	return request
}

// problem decodes the error in a response. A body that is not an api.Problem becomes Unavailable.
func (a answer) problem() *broker.Error {
	var told api.Problem
	if err := json.Unmarshal(a.body, &told); err != nil || told.Kind == "" {
		return &broker.Error{Kind: broker.Unavailable, Msg: string(a.body)}
	}
	return &broker.Error{Kind: broker.Kind(told.Kind), Msg: told.Message}
}

// watch opens a host's watch stream at a broker and returns its frames. The channel is closed when the broker or the
// caller ends the stream.
func (c *Cluster) watch(ctx context.Context, at statement.BrokerName, key ed25519.PublicKey,
	after *uint64) (<-chan watch.Frame, error) {
	l := c.brokers[at].process()
	if l == nil {
		return nil, network.ErrRefused
	}

	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(l.ctx, cancel)
	path := "/v1/host-watch"
	if after != nil {
		path += "?after=" + strconv.FormatUint(*after, 10)
	}
	states, _ := io.Pipe() // the simulated host sends no states
	request := httptest.NewRequest(http.MethodPost, path, states).WithContext(ctx)
	request.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{PublicKey: key}}}
	out := &frameWriter{life: l, ctx: ctx, body: states, lines: make(chan []byte, 64)}
	frames := make(chan watch.Frame, 64)

	go func() {
		defer cancel()
		defer close(out.lines)
		l.edge.ServeHTTP(out, request)
	}()

	go func() {
		defer cancel()
		defer close(frames)
		for line := range out.lines {
			var frame watch.Frame
			if err := statement.DecodeStrict(line, &frame); err != nil {
				return // the broker sent an error response instead of a frame
			}
			select {
			case frames <- frame:
			case <-ctx.Done():
			}
		}
	}()
	return frames, nil
}

// frameWriter is the http.ResponseWriter to which a broker writes a watch stream.
type frameWriter struct {
	life  *process
	ctx   context.Context
	body  io.Closer // the request's body
	lines chan []byte
	mu    sync.Mutex // guards head
	head  http.Header
}

// Header returns the response headers, which the simulated host ignores.
func (f *frameWriter) Header() http.Header {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.head == nil {
		f.head = http.Header{}
	}
	return f.head
}

// WriteHeader ignores the status. The reader notices an error because its body is not a frame.
func (f *frameWriter) WriteHeader(int) {}

// Write sends one line of the stream to the host. It fails if the broker's process has been killed.
func (f *frameWriter) Write(p []byte) (int, error) {
	if err := f.life.broker.cluster.Network.WaitUnfrozen(f.ctx, f.life.broker.Name); err != nil || f.life.dead.Load() {
		return 0, network.ErrReset
	}
	select {
	case f.lines <- bytes.TrimSuffix(bytes.Clone(p), []byte("\n")):
		return len(p), nil
	case <-f.ctx.Done():
		return 0, network.ErrReset
	}
}

// Flush does nothing, because Write does not buffer.
func (f *frameWriter) Flush() {}

// EnableFullDuplex does nothing, because reads and writes do not share a connection.
func (f *frameWriter) EnableFullDuplex() error { return nil }

// SetReadDeadline ends the request's body at once, because a broker sets a deadline only to stop reading.
func (f *frameWriter) SetReadDeadline(deadline time.Time) error {
	if deadline.IsZero() {
		return nil
	}
	return f.body.Close()
}

// SetWriteDeadline does nothing, because ctx ends the stream.
func (f *frameWriter) SetWriteDeadline(time.Time) error { return nil }
