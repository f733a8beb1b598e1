package protocol

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/protocol/recording"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// line is a socket at which a test answers recorders step by step.
type line struct {
	net.Listener
	options Options
}

func listen(t *testing.T, required bool) *line {
	t.Parallel()
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	check(t, err)
	t.Cleanup(func() { listener.Close() })
	return &line{listener, Options{Socket: socket, Required: required, Patience: 10 * time.Minute}}
}

func (l *line) answer(t *testing.T, have uint64) (*Receiver, net.Conn) {
	t.Helper()
	conn, err := l.Accept()
	check(t, err)
	t.Cleanup(func() { conn.Close() })
	check(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	r, err := Receive(conn)
	check(t, err)
	check(t, r.Accept(have))
	return r, conn
}

func (l *line) start(t *testing.T) (*Sender, *Receiver, net.Conn) {
	t.Helper()
	started := make(chan *Sender)
	go func() {
		s, _ := Start(l.options)
		started <- s
	}()
	r, conn := l.answer(t, 0)
	return <-started, r, conn
}

// received is everything that a receiver got, up to an End event or output that ends with a full stop.
type received struct {
	bytes   map[recording.Kind][]byte
	dropped int
}

func receiveAll(t *testing.T, r *Receiver, have uint64) received {
	t.Helper()
	w := received{bytes: map[recording.Kind][]byte{}}
	newest := time.Duration(0)
	for {
		e, err := r.Next()
		check(t, err)
		have++
		_ = r.Ack(have) // the sender may have disconnected
		if e.At < newest {
			t.Errorf("an event at %v after one at %v", e.At, newest)
		}
		newest = e.At
		w.bytes[e.Kind] = append(w.bytes[e.Kind], e.Data...)
		if gap, _ := recording.DetailOf[recording.Gap](e); e.Kind == recording.KindGap {
			w.dropped += int(gap.Bytes)
		}
		if e.Kind == recording.KindEnd || (e.Kind == recording.KindOutput && bytes.HasSuffix(e.Data, []byte("."))) {
			return w
		}
	}
}

func TestRestartOfTheAgentLosesAndRepeatsNothing(t *testing.T) {
	l := listen(t, true)
	s, first, conn := l.start(t)
	for _, text := range []string{"acknowledged ", "kept ", "lost "} {
		s.Add(recording.KindOutput, []byte(text))
		_, err := first.Next()
		check(t, err)
	}
	check(t, first.Ack(1))
	conn.Close()
	s.Add(recording.KindOutput, []byte("meanwhile"))
	closed := make(chan error)
	go func() { closed <- s.Close(recording.End{}) }()

	second, _ := l.answer(t, 2)
	if second.Hello.ID != first.Hello.ID || second.Hello.Acked != 1 {
		t.Errorf("%+v came after %+v", second.Hello, first.Hello)
	}
	if got := receiveAll(t, second, 2).bytes[recording.KindOutput]; string(got) != "lost meanwhile" {
		t.Errorf("got %q", got)
	}
	check(t, <-closed)
}

func TestOutputFloodLeavesGapButKeepsInputAndFinalOutput(t *testing.T) {
	s, r, _ := listen(t, false).start(t)
	const flood = 100 << 20
	s.Add(recording.KindOutput, make([]byte, budgetBurst))
	s.Add(recording.KindResize, []byte("90x30"))
	s.Add(recording.KindInput, []byte("the script"))
	for range flood >> 20 {
		s.AddAll(recording.KindOutput, make([]byte, 1<<20))
	}
	s.Add(recording.KindOutput, []byte("."))
	w := receiveAll(t, r, 0)
	if got := len(w.bytes[recording.KindOutput]); got > Burst || got+w.dropped != budgetBurst+flood+1 {
		t.Errorf("got %d bytes, and gaps of %d", got, w.dropped)
	}
	if got := fmt.Sprintf("%s, %s", w.bytes[recording.KindInput], w.bytes[recording.KindResize]); got != "the script, 90x30" {
		t.Errorf("got %q", got)
	}
}

func TestStalledAgentCausesRecordingGapWithoutBlockingSession(t *testing.T) {
	s, r, _ := listen(t, false).start(t)
	const events = 2 * Burst / queueExtra // too many for the queue, and well within the budget
	for range events {
		s.AddAll(recording.KindOutput, []byte("y"))
	}
	s.Add(recording.KindOutput, []byte("."))
	got := 0
	dropped := 0
	why := ""
	for have := uint64(1); got+dropped <= events; have++ {
		e, err := r.Next()
		check(t, err)
		if e.Kind == recording.KindGap {
			gap, _ := recording.DetailOf[recording.Gap](e)
			dropped = dropped + int(gap.Bytes)
			why = gap.Why
		} else {
			got++
		}
		if have%1000 == 0 {
			check(t, r.Ack(have))
		}
	}
	if got+dropped != events+1 || !strings.Contains(why, "pim-hostd") {
		t.Errorf("got %d bytes, and gaps of %d because %q", got, dropped, why)
	}
}

func TestRequiredRecordingDropsNoTerminalOutput(t *testing.T) {
	s, r, _ := listen(t, true).start(t)
	const size = budgetBurst + budgetRate/2
	go func() {
		s.AddAll(recording.KindOutput, make([]byte, size))
		_ = s.Close(recording.End{})
	}()
	if w := receiveAll(t, r, 0); len(w.bytes[recording.KindOutput]) != size || w.dropped != 0 {
		t.Errorf("got %d bytes, and gaps of %d", len(w.bytes[recording.KindOutput]), w.dropped)
	}
}

func TestRequiredRecordingFailsIfAgentStallsDiesOrRefuses(t *testing.T) {
	for name, c := range map[string]struct {
		trouble func(*Sender, *Receiver, net.Conn)
		want    string
	}{
		"it stalls":  {func(s *Sender, _ *Receiver, _ net.Conn) { s.Add(recording.KindOutput, []byte("y")) }, "has not accepted any"},
		"it is gone": {func(_ *Sender, _ *Receiver, conn net.Conn) { conn.Close() }, "has not accepted any"},
		"it says so": {func(_ *Sender, r *Receiver, _ net.Conn) { _ = r.Stop("no room") }, "no room"},
	} {
		t.Run(name, func(t *testing.T) {
			s, r, conn := listen(t, true).start(t)
			if c.want != "no room" {
				s.mu.Lock()
				s.options.Patience = time.Millisecond
				s.mu.Unlock()
			}
			c.trouble(s, r, conn)
			<-s.Failed()
			if err := s.Close(recording.End{}); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v", err)
			}
		})
	}
}

// The recorder and its agent are both in this process, so stopping it is like freezing their machine.
func TestRequiredRecordingSurvivesAFrozenMachine(t *testing.T) {
	s, r, _ := listen(t, true).start(t)
	s.mu.Lock()
	s.options.Patience = 2 * time.Second
	s.mu.Unlock()
	s.Add(recording.KindOutput, []byte("y"))
	check(t, exec.Command("sh", "-c", "kill -STOP $PPID; sleep 2.1; kill -CONT $PPID; sleep 0.1").Run())
	check(t, r.Ack(1))
	check(t, s.Err())
}

func TestOnlyRequiredRecordingNeedsAgentAnswerToStart(t *testing.T) {
	o := listen(t, false).options
	s, err := Start(o)
	check(t, err)
	check(t, s.Close(recording.End{}))
	o.Required = true
	o.Patience = time.Millisecond
	if _, err := Start(o); err == nil || !strings.Contains(err.Error(), "pim-hostd doctor") {
		t.Errorf("got %v", err)
	}
}

func TestRecorderWaitsToConnectWhileTheAgentsSocketBacklogIsFull(t *testing.T) {
	l := listen(t, false)
	raw, err := l.Listener.(*net.UnixListener).SyscallConn()
	check(t, err)
	check(t, raw.Control(func(fd uintptr) { check(t, unix.Listen(int(fd), 0)) }))
	const recorders = 20
	dialled := make(chan error, recorders)
	for range recorders {
		go func() {
			conn, err := dial(l.options.Socket)
			dialled <- err
			if err == nil {
				conn.Close()
			}
		}()
	}
	for range recorders {
		check(t, <-dialled)
		conn, err := l.Accept()
		check(t, err)
		conn.Close()
	}
}

func TestLongCommandIsRecordedWhole(t *testing.T) {
	l := listen(t, false)
	l.options.Begin.Command = strings.Repeat("\x01", 128<<10) + "; the rest"
	s, r, _ := l.start(t)
	s.Add(recording.KindOutput, []byte("."))
	rest := strings.TrimPrefix(string(receiveAll(t, r, 0).bytes[recording.KindNote]), "the rest of the command: ")
	if r.Hello.Begin.Command+rest != l.options.Begin.Command {
		t.Errorf("got %d and %d bytes", len(r.Hello.Begin.Command), len(rest))
	}
}

func FuzzReceive(f *testing.F) {
	hello := (&Sender{id: "abcdefghijklmnopqrstuvwxyz", began: time.Now()}).hello()
	f.Add(recording.NewEvent(0, recording.End{}).Append(hello))
	f.Add(recording.NewEvent(0, recording.Begin{}).Append(bytes.Clone(hello)))
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := Receive(struct {
			io.Reader
			io.Writer
		}{bytes.NewReader(data), io.Discard})
		for err == nil {
			var e recording.Event
			if e, err = r.Next(); e.Kind == recording.KindBegin || len(e.Data) > recording.MaxData || len(r.Hello.ID) != 26 {
				t.Fatalf("took %+v after %+v", e, r.Hello)
			}
		}
	})
}

func TestFailedRecordingKeepsBoundedBuffer(t *testing.T) {
	s, r, _ := listen(t, true).start(t)
	check(t, r.Stop("the spool is full"))
	<-s.Failed()
	s.AddAll(recording.KindOutput, make([]byte, 2*Burst))
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.queueSize > Burst {
		t.Errorf("it keeps %d bytes", s.queueSize)
	}
}
