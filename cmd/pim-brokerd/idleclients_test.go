package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
)

// idleClient is a client that connects to a broker, sends the bytes in says, and waits until the broker disconnects it.
type idleClient struct {
	name   string
	secure bool
	says   string
}

// idleClients is the mix of clients to simulate. Most send one complete request, after which a broker keeps the
// connection open for a minute.
var idleClients = append(slices.Repeat([]idleClient{{"one question, and no more", true,
	"GET /v1/policy HTTP/1.1\r\nHost: b1\r\n\r\n"}}, 15),
	idleClient{"nothing at all", false, ""},
	idleClient{"half a handshake", false, "\x16\x03\x01\x02"},
	idleClient{"a handshake and silence", true, ""},
	idleClient{"half a header", true, "GET /v1/policy HTTP/1.1\r\nHost: b1\r\n"},
	idleClient{"a body that never comes", true,
		"POST /v1/statements HTTP/1.1\r\nHost: b1\r\nContent-Length: 90000\r\n\r\n{"})

// idleConnections keeps a number of idle connections open, from eight source addresses. It replaces each connection
// that the broker closes.
type idleConnections struct {
	address    string
	config     *tls.Config
	handshakes chan struct{} // limits concurrent handshakes, because this machine does both sides' work
	open       atomic.Int64
	maxOpen    atomic.Int64
	total      atomic.Int64
}

func (c *idleConnections) run(ctx context.Context, size int) (wait func()) {
	var all sync.WaitGroup
	for i := range size {
		all.Go(func() {
			dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 1, byte(1+i%8))},
				Timeout: 10 * time.Second}
			for ctx.Err() == nil {
				if conn := c.connect(ctx, dialer, idleClients[i%len(idleClients)]); conn != nil {
					c.waitUntilCut(ctx, conn)
				}
			}
		})
	}
	return all.Wait
}

// connect opens one connection and sends the client's bytes. It returns nil if it cannot connect.
func (c *idleConnections) connect(ctx context.Context, dialer *net.Dialer, who idleClient) net.Conn {
	select {
	case c.handshakes <- struct{}{}:
	case <-ctx.Done():
		return nil
	}
	defer func() { <-c.handshakes }()
	conn, err := dialer.DialContext(ctx, "tcp4", c.address)
	if err != nil {
		return nil
	}
	c.total.Add(1)
	if who.secure {
		conn = tls.Client(conn, c.config)
	}
	if err := conn.SetDeadline(time.Now().Add(10 * time.Second)); err == nil {
		_, _ = io.WriteString(conn, who.says) // the broker may have closed the connection already
	}
	return conn
}

// waitUntilCut counts conn as open until the broker closes it or ctx ends.
func (c *idleConnections) waitUntilCut(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	now := c.open.Add(1)
	defer c.open.Add(-1)
	for most := c.maxOpen.Load(); now > most && !c.maxOpen.CompareAndSwap(most, now); most = c.maxOpen.Load() {
	}
	if err := conn.SetDeadline(time.Time{}); err == nil {
		_, _ = io.Copy(io.Discard, conn)
	}
}

func pause(ctx context.Context, long time.Duration) {
	select {
	case <-time.After(long):
	case <-ctx.Done():
	}
}

// memory returns the current and the peak resident memory of a process, in MiB.
func memory(t testing.TB, pid int) (now, most int) {
	t.Helper()
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(data)) {
		var kb int
		if _, err := fmt.Sscanf(line, "VmRSS: %d kB", &kb); err == nil {
			now = kb >> 10
		}
		if _, err := fmt.Sscanf(line, "VmHWM: %d kB", &kb); err == nil {
			most = kb >> 10
		}
	}
	return now, most
}

// measureBesideIdleClients runs measureWork against a real broker that has size idle connections. It returns the sorted
// latencies, and how much the broker's memory grew, in MiB.
func measureBesideIdleClients(t testing.TB, size, times int) (took []time.Duration, grew int) {
	p := newProcess(t)
	p.start()
	b1 := p.chain.Current().Brokers[devName]
	before, _ := memory(t, p.cmd.Process.Pid)
	stream, err := p.as("frank").Watch(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	crowd := &idleConnections{address: b1.Address, config: api.ClientTLS(api.ProtocolHTTP, []statement.Key{b1.Identity},
		nil), handshakes: make(chan struct{}, 16)}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	waitForCrowd := crowd.run(ctx, size)
	if !wait.Poll(5*time.Minute, func() bool { return crowd.open.Load() >= int64(size)*9/10 }) {
		t.Fatalf("only %d of %d came", crowd.open.Load(), size)
	}
	took = p.measureWork(t, times)
	there := crowd.open.Load()
	_, most := memory(t, p.cmd.Process.Pid)
	cancel()
	waitForCrowd()
	t.Logf("%d idle clients (%d at once, %d in all): memory %d MB, at most %d MB", there, crowd.maxOpen.Load(),
		crowd.total.Load(), before, most)
	for { // check that the auditor's stream is still open
		frame, err := stream.Next()
		if err != nil {
			t.Fatal(err)
		}
		if frame.Beat != 0 {
			break
		}
	}
	return took, most - before
}

// TestTenThousandIdleClientsDoNotBlockOthers, of whom a few hundred are enough outside `make soak`.
func TestTenThousandIdleClientsDoNotBlockOthers(t *testing.T) {
	size := 10_000
	times := 70
	if !soak.On {
		size = 300
		times = 5
	}
	measureBesideIdleClients(t, size, times)
}

// BenchmarkWorkBesideIdleClients is a request and a read by people beside ten thousand idle clients, and beside nobody.
func BenchmarkWorkBesideIdleClients(b *testing.B) {
	const size = 10_000
	for b.Loop() {
		alone, _ := measureBesideIdleClients(b, 0, 50)
		took, grew := measureBesideIdleClients(b, size, 50)
		b.ReportMetric(milliseconds(took[len(took)/2]), "p50-ms")
		b.ReportMetric(milliseconds(alone[len(alone)/2]), "floor-ms")
		b.ReportMetric(float64(grew<<10)/size, "KB/client")
	}
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// measureWork submits a request and then makes a query, the given number of times. It returns how long each pair took,
// sorted.
func (p *process) measureWork(t testing.TB, times int) (took []time.Duration) {
	client := p.as("alice")
	reader := p.as("erin")
	failed := 0
	for range times {
		proof, err := p.newRequest("alice", 600)
		if err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		_, err = client.Submit(t.Context(), proof)
		if err == nil {
			_, err = reader.Whoami(t.Context())
		}
		took = append(took, time.Since(start))
		if err != nil {
			failed++
			t.Logf("after %s: %v", time.Since(start).Round(time.Millisecond), err)
		}
		pause(t.Context(), 50*time.Millisecond)
	}
	if failed > len(took)/10 {
		t.Errorf("people were not answered %d of %d times", failed, len(took))
	}
	slices.Sort(took)
	return took
}
