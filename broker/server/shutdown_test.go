package server

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster"
	"pim-ssh/cluster/nodetest"
)

// pipeListener is a listener in memory, for tests in virtual time.
type pipeListener struct {
	accepted chan net.Conn
	closed   chan struct{}
	once     sync.Once
}

func newPipeListener() *pipeListener {
	return &pipeListener{accepted: make(chan net.Conn), closed: make(chan struct{})}
}

func (p *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-p.accepted:
		return conn, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipeListener) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

func (p *pipeListener) Addr() net.Addr { return idleConn{"pipes"} }

func (p *pipeListener) dial() net.Conn {
	near, far := net.Pipe()
	p.accepted <- far
	return near
}

// readResponse reads one response and returns its status.
func readResponse(t *testing.T, from *bufio.Reader) int {
	t.Helper()
	answer, err := http.ReadResponse(from, nil)
	if err == nil {
		_, err = io.Copy(io.Discard, answer.Body)
	}
	if err != nil {
		t.Fatal(err)
	}
	return answer.StatusCode
}

// Clients keep a spare connection that never carried a request. The broker must neither wait for it nor end with an
// error.
func TestShutdownClosesUnusedConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Config{Now: func() statement.Time { return 1 }, Log: slog.New(slog.NewTextHandler(io.Discard, nil))})
		listener := newPipeListener()
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- s.Serve(ctx, listener) }()
		for range 3 {
			defer listener.dial().Close()
		}
		asked := listener.dial() // accepted after the others, and answered
		defer asked.Close()
		if _, err := io.WriteString(asked, "GET /nothing HTTP/1.1\r\nHost: b1\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		readResponse(t, bufio.NewReader(asked))
		stop()
		begun := time.Now()
		if err := <-ended; err != nil || time.Since(begun) > time.Second {
			t.Errorf("it took %s to stop: %v", time.Since(begun), err)
		}
	})
}

// viewNotifier reports every ReadLinearizable on a channel.
type viewNotifier struct {
	*cluster.Node
	views chan struct{}
}

func (l viewNotifier) ReadLinearizable(ctx context.Context, look func(*fsm.State)) error {
	l.views <- struct{}{}
	return l.Node.ReadLinearizable(ctx, look)
}

// A broker that stops may not learn who leads next. Requests that wait for it are answered, so that clients ask another
// broker.
func TestShutdownEndsRequestsThatWaitForALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		deployment := brokertest.New(t, func(doc *policy.Document) {
			b2 := brokertest.New(t, nil).Chain.Current().Brokers["b1"]
			b2.Address = "b2:1"
			doc.Brokers["b2"] = b2
		})
		node := nodetest.Start(deployment, cluster.Config{})
		defer node.Close()
		looks := make(chan struct{}, 2)
		s := New(Config{Cluster: viewNotifier{node, looks}, Now: brokertest.Now,
			Log: slog.New(slog.NewTextHandler(t.Output(), nil))})
		listener := newPipeListener()
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- s.Serve(ctx, listener) }()
		asked := listener.dial()
		defer asked.Close()
		if _, err := io.WriteString(asked, "GET /healthz HTTP/1.1\r\nHost: b1\r\n\r\nGET /v1/policy "+
			"HTTP/1.1\r\nHost: b1\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		begun := time.Now()
		answers := bufio.NewReader(asked)
		readResponse(t, answers) // unavailable, after a while; the next request waits now
		waited := time.Since(begun)
		<-looks
		<-looks
		stop()
		begun = time.Now()
		if status := readResponse(t, answers); status != http.StatusServiceUnavailable {
			t.Errorf("status %d", status)
		}
		if err := <-ended; err != nil || time.Since(begun) > waited/2 {
			t.Errorf("it took %s to stop, where a request without a leader takes %s: %v", time.Since(begun), waited,
				err)
		}
	})
}
