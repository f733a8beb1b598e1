package server

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// writeNotifier calls wrote after each write.
type writeNotifier struct {
	net.Conn
	wrote func()
}

func (c writeNotifier) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.wrote()
	return n, err
}

// Ten thousand hosts that wait too long dial again. A broker that first finished the handshakes they gave up on would
// never serve any of them in time.
func TestBrokerSkipsTLSHandshakeIfCallerHasHungUp(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	key, signer := brokertest.PrivateKey(t)
	own, err := api.SelfSigned(rand.Reader, key)
	must(err)
	config := api.ServerTLS(own, func() []statement.Key { return nil })
	var costly atomic.Int32
	config.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		costly.Add(1)
		return &own, nil
	}
	config.Certificates = nil
	front := NewListener(listener, config, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- front.Run(ctx) }()
	defer func() {
		cancel()
		must(<-ended)
	}()
	for range handshakesAtOnce {
		front.handshakes.slots <- struct{}{}
	}
	as := api.ClientTLS(api.ProtocolHTTP, []statement.Key{signtest.Public(signer)}, nil)
	var gone []net.Conn
	for range 20 {
		conn, err := net.Dial("tcp", front.HTTP().Addr().String())
		must(err)
		defer conn.Close()
		output, say := context.WithCancel(ctx)
		hello := writeNotifier{conn, say}
		go tls.Client(hello, as).HandshakeContext(ctx)
		<-output.Done()
		must(conn.(*net.TCPConn).CloseWrite())
		gone = append(gone, conn)
	}
	for range handshakesAtOnce {
		<-front.handshakes.slots
	}
	for _, conn := range gone {
		must(conn.SetReadDeadline(time.Now().Add(time.Minute)))
		io.Copy(io.Discard, conn)
	}
	if n := costly.Load(); n > 0 {
		t.Errorf("%d handshakes were done for %d callers that had hung up", n, len(gone))
	}
	conn, err := tls.Dial("tcp", front.HTTP().Addr().String(), as)
	must(err)
	must(conn.Close())
}

// slowClose is a listener whose Close is delayed after it has ended Accept, as on a busy machine. As with any socket, a
// second Close returns at once.
type slowClose struct {
	*net.TCPListener
	closing atomic.Bool
}

func (l *slowClose) Close() error {
	if l.closing.Swap(true) {
		return net.ErrClosed
	}
	err := l.SetDeadline(time.Unix(1, 0))
	time.Sleep(100 * time.Millisecond) // the injected fault; correct code passes with any delay
	return errors.Join(err, l.TCPListener.Close())
}

// A new broker listens on its port again as soon as it has its first policy.
func TestPortIsFreeAsSoonAsListenerHasStopped(t *testing.T) {
	inner, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := NewListener(&slowClose{TCPListener: inner}, &tls.Config{}, slog.New(slog.DiscardHandler)).Run(ctx); err != nil {
		t.Fatal(err)
	}
	again, err := net.Listen("tcp", inner.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	again.Close()
}

// stopAtAccept is a listener that calls stop just after it has accepted a connection.
type stopAtAccept struct {
	net.Listener
	stop     context.CancelFunc
	accepted net.Conn
}

func (l *stopAtAccept) Accept() (_ net.Conn, err error) {
	defer l.stop()
	l.accepted, err = l.Listener.Accept()
	return l.accepted, err
}

// Otherwise the caller waits for its timeout, instead of dialling again.
func TestConnectionAcceptedDuringShutdownIsClosed(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	caller, err := net.Dial("tcp", inner.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer caller.Close()
	ctx, stop := context.WithCancel(t.Context())
	port := &stopAtAccept{Listener: inner, stop: stop}
	if err := NewListener(port, &tls.Config{}, slog.New(slog.DiscardHandler)).Run(ctx); err != nil {
		t.Fatal(err)
	}
	if !errors.Is(port.accepted.Close(), net.ErrClosed) {
		t.Error("the connection was still open")
	}
}

func TestClosedConnectionQueueKeepsNoConnectionOpen(t *testing.T) {
	q := newQueue(nil)
	var callers []net.Conn
	for i := range connectionsInBacklog {
		if i == 1 {
			q.Close()
		}
		caller, conn := net.Pipe()
		q.put(t.Context(), conn)
		callers = append(callers, caller)
		if i > 0 && slices.ContainsFunc(callers, func(c net.Conn) bool { return c.SetDeadline(time.Time{}) == nil }) {
			t.Fatalf("one of %d connections is still open", len(callers))
		}
	}
}
