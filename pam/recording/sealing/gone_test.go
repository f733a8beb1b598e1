//go:build root

package sealing

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/recording/protocol"
)

func endedBy(why error) string { return fmt.Sprintf("[gap 0: %v][end %[1]v]", why) }

func TestThreat_KilledRecorderLeavesGapAndEndsSessionIfRequired(t *testing.T) {
	for _, mode := range []policy.Record{policy.RecordOn, policy.RecordRequired} {
		t.Run(string(mode), func(t *testing.T) {
			h, r := recordingHost(t, mode)
			h.print(r.record("sh"), "kill -9")
			r.killRecorder()
			if mode == policy.RecordRequired {
				h.waitFor("the session ends before any tick", r.sudo.IsDead)
			}
			h.want("kill -9"+endedBy(errRecorderGone), 1)
			if mode == policy.RecordOn && r.sudo.IsDead() {
				t.Error("the session was ended")
			}
		})
	}
}

func TestRevocationEndsRecordingWithoutGap(t *testing.T) {
	h, r := recordingHost(t, policy.RecordRequired)
	h.print(r.record("sh"), "working")
	ended := watch.EndedFrame{Request: h.grants[0].Request.Hash(), How: broker.EndedByRevoke, At: brokertest.Now()}
	h.grants = nil
	h.send(watch.Frame{Index: hosttest.Index(8), Ended: &ended}, r.sudo.IsDead)
	h.want("working[end its grant ended]", 0)
}

func TestThreat_LoginBypassingRecorderIsReportedAndEndedIfRequired(t *testing.T) {
	h, r := recordingHost(t, policy.RecordRequired)
	h.withSession(r.Session, func(e *session) {
		e.awaitedBy = 0
		e.isWatched = true
	}) // as a login
	h.step()
	if h.recordings.used() > 0 {
		t.Error("a program of a PAM module would have counted")
	}
	h.time.Pass(recorderWait)
	if why := h.want("", 1).anchor().Why; why != bypassed {
		t.Error(why)
	}
	h.waitFor("the session ends", r.sudo.IsDead)
}

func TestLoginWhoseRecorderCannotStartIsReportedUnrecordedOnce(t *testing.T) {
	h, r := recordingHost(t, policy.RecordOn)
	h.withSession(r.Session, func(e *session) {
		e.awaitedBy = 0
		e.isWatched = true
	}) // as a login
	launcher := must(net.Dial("unix", r.socket))
	defer launcher.Close()
	must(launcher.Write(recording.Event{Kind: 'U'}.Append(nil)))
	must(io.ReadAll(launcher))
	h.step()
	h.time.Pass(refusalPause)
	if why := h.want("", 1).anchor().Why; why != protocol.ErrUnrecorded.Error() || r.sudo.IsDead() {
		t.Errorf("%s; the session was ended: %v", why, r.sudo.IsDead())
	}
}

func TestRevokedExtensionEndsRecordingWithoutGap(t *testing.T) {
	h, r := recordingHost(t, policy.RecordOn)
	h.print(r.record("sh"), "working")
	first, _ := h.ledger.Lookup(h.grants[0].Stem())
	extension := h.open(h.Deployment.Extension(h.grants[0], 600, brokertest.Key(t), nil, "bob"))
	h.Clock.Pass(first.Until.Std().Sub(h.Clock.Wall()) + time.Second)
	h.waitFor("the first grant expires", func() bool { return strings.Contains(h.Log.String(), "continue under the extension") })

	ended := watch.EndedFrame{Request: extension.Request.Hash(), How: broker.EndedByRevoke, At: statement.TimeOf(h.Clock.Wall())}
	h.grants = nil
	h.send(watch.Frame{Index: hosttest.Index(8), Ended: &ended}, r.sudo.IsDead)
	h.want("working[end its grant ended]", 0)
}
