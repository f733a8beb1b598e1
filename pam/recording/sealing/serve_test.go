//go:build root

package sealing

import (
	"crypto/rand"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"net"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/recording/protocol"
)

// sayHello connects to the socket as a program written by the grant's holder might, and reports whether the agent
// accepts it as a recorder.
func (h *host) sayHello(socket, command string) (conn net.Conn, isAccepted bool) {
	conn = must(net.Dial("unix", socket))
	h.t.Cleanup(func() { conn.Close() })
	hello := protocol.Hello{V: 1, ID: statement.RecordingID(strings.ToLower(rand.Text())), Begin: recording.Begin{Command: command}}
	data := must(json.Marshal(hello, jsontext.AllowInvalidUTF8(true)))
	_, _ = conn.Write(recording.Event{Kind: 'H', Data: data}.Append(nil)) // the agent may have closed the connection
	answer, err := recording.ReadEvent(conn)
	return conn, err == nil && answer.Kind == 'A'
}

func (r *run) hello(command string) net.Conn {
	r.h.t.Helper()
	conn, isAccepted := r.h.sayHello(r.socket, command)
	if !isAccepted {
		r.h.t.Fatalf("not accepted\n%s", r.h.Log)
	}
	return conn
}

func TestThreat_RecorderIsRefusedOutsideRecordedSessions(t *testing.T) {
	t.Parallel()
	h := newHost(t, policy.RecordNone).start()
	h.grant("alice")
	for who, socket := range map[string]string{"outside any session": h.socket("record"), "not recorded": h.askSudo("alice").socket} {
		if _, isAccepted := h.sayHello(socket, "sh"); isAccepted || h.recordings.used() > 0 {
			t.Errorf("%s: accepted", who)
		}
	}
}

func TestThreat_RecorderStreamsPerSessionAreLimitedAndExcessReported(t *testing.T) {
	h, hostile := recordingHost(t, policy.RecordOn)
	accepted := 0
	for range many(2000) {
		if conn, isAccepted := h.sayHello(hostile.socket, "noise"); isAccepted {
			accepted++
		} else {
			conn.Close()
		}
	}
	if accepted != sessionStreams || h.recordings.used() != sessionStreams {
		t.Errorf("%d streams, %d recordings", accepted, h.recordings.used())
	}
	h.end(h.sudo("alice").record("honest"))
	hostile.killRecorder()
	h.settle()
	refusals := 0
	for _, p := range h.play() {
		if p.command == "honest" {
			h.wantPlayed(p, "[end]", 0)
		} else if p.Number == 0 && p.anchor().Why == errTooMany.Error() {
			refusals++
		}
	}
	if refusals != 1 || len(h.play()) != sessionStreams+2 {
		t.Errorf("%d anchors for refusals among %d recordings", refusals, len(h.play()))
	}
}

func TestThreat_ASessionStartsRecordingsAtALimitedRate(t *testing.T) {
	h, hostile := recordingHost(t, policy.RecordOn)
	for range startBurst + 50 {
		conn, _ := h.sayHello(hostile.socket, "noise")
		_, _ = conn.Write(recording.NewEvent(0, recording.End{}).Append(nil))
		for err := error(nil); err == nil; {
			_, err = recording.ReadEvent(conn)
		}
	}
	if n := h.recordings.used(); n != startBurst {
		t.Errorf("%d recordings in no time", n)
	}
	h.time.Pass(time.Second)
	hostile.hello("later")
}

func TestThreat_OutputFloodIsThrottledAndUsesLittleMemory(t *testing.T) {
	t.Parallel()
	h := newHost(t, policy.RecordOn)
	h.limits.spool = 4 << 20
	h.limits.buffered = 100 << 10
	h.start().cutOff()
	h.grant("alice")
	hostile := h.sudo("alice")
	event := recording.Event{Kind: recording.KindOutput, Data: make([]byte, recording.MaxData)}.Append(nil)
	const streams, each = 8, 8
	for range streams {
		conn := hostile.hello("yes")
		for range each {
			must(conn.Write(event))
		}
	}
	h.waitFor("all is read", func() bool { return h.taken() == streams*each })
	h.mu.Lock()
	if h.buffered > h.limits.buffered+streams*len(event) || h.spooled.used() > h.limits.spool/2 {
		t.Errorf("%d bytes in memory, %d in the spool", h.buffered, h.spooled.used())
	}
	h.mu.Unlock()
	h.waitFor("all is charged to the session", func() bool {
		h.sessions.mu.Lock()
		defer h.sessions.mu.Unlock()
		return h.sessions.byNumber[hostile.N].bytes.TokensAt(h.bootTime()) == sessionBurst-streams*each*(recording.MaxData+eventCost)
	})
}

// A host that is cut off remembers thousands of recordings, and each command can have 64 KiB.
func TestThreat_QueuedRecordingsKeepNoCommandInMemory(t *testing.T) {
	t.Parallel()
	for name, spool := range map[string]int64{"sealed": defaultLimits.spool, "left out": 1} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, policy.RecordOn)
			h.limits.spool = spool
			h.start().cutOff()
			h.grant("alice")
			conn := h.sudo("alice").hello("a long command")
			must(conn.Write(recording.NewEvent(0, recording.End{}).Append(nil)))
			for err := error(nil); err == nil; {
				_, err = recording.ReadEvent(conn)
			}
			h.mu.Lock()
			defer h.mu.Unlock()
			if len(h.chains) != 1 {
				t.Fatalf("%d recordings", len(h.chains))
			}
			for _, c := range h.chains {
				if c.begin != nil {
					t.Errorf("it keeps %+v", *c.begin)
				}
			}
		})
	}
}
