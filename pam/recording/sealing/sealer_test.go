//go:build root

package sealing

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/recording/protocol"
)

// recordingHost returns a host on which alice runs sudo.
func recordingHost(t *testing.T, mode policy.Record) (*host, *run) {
	t.Helper()
	t.Parallel()
	h := newHost(t, mode).start()
	h.grant("alice")
	return h, h.sudo("alice")
}

func TestRecordingReachesBrokersWhileSessionRuns(t *testing.T) {
	t.Parallel()
	h := newHost(t, policy.RecordOn)
	h.runs = true
	grant := h.start().grant("alice")
	r := h.sudo("alice")
	sender := r.record("psql")
	sender.Add(recording.KindOutput, []byte("drop table"))
	h.waitFor("the piece", func() bool { all := h.play(); return len(all) == 1 && all[0].text == "drop table" })
	p := h.play()[0]
	if p.command != "psql" || p.Grant != grant.Stem().Grant() || p.Session != r.Name() || p.Account != "postgres" || p.Last {
		t.Errorf("%q: %+v", p.command, p.Header)
	}
	h.end(sender)
}

func TestHashOfALongRecordingIsLoggedSoonAfterItStartsAndThenRarely(t *testing.T) {
	h, r := recordingHost(t, policy.RecordOn)
	sender := r.record("psql")
	for range 70 { // 140 s
		h.print(sender, ".")
		h.step()
	}
	h.end(sender)
	var pieces []uint64
	for _, report := range h.want(strings.Repeat(".", 70)+"[end]", 0).anchors {
		pieces = append(pieces, report.Anchor.Pieces)
	}
	if fmt.Sprint(pieces) != "[3 63 71]" {
		t.Errorf("anchors at %v", pieces)
	}
}

func TestTheSpoolHoldsNoPlainText(t *testing.T) {
	h, r := recordingHost(t, policy.RecordOn)
	h.cutOff()
	sender := r.record("echo hunter2")
	h.print(sender, "hunter2")
	sender.Gap("hunter2")
	h.end(sender)
	h.step()
	if data := must(os.ReadFile(h.segments()[0])); bytes.Contains(data, []byte("hunter2")) || !bytes.Contains(data, []byte("sealed")) {
		t.Errorf("the spool holds %s", data)
	}
	h.broker.RefuseChunks(nil)
	if why := h.want("hunter2[gap 0: hunter2][end]", 1).anchor().Why; why != describeRecorders(recording.Gap{}) {
		t.Errorf("the record says %q", why)
	}
}

func TestRecorderMayFinishBeforeSudoOpensItsSession(t *testing.T) {
	t.Parallel()
	h := newHost(t, policy.RecordOn).start()
	h.grant("alice")
	r := h.askSudo("alice")
	sender := r.record("true")
	ended := make(chan error)
	go func() { ended <- sender.Close(recording.End{}) }()
	r.begin()
	h.check(<-ended)
	if p := h.want("[end]", 0); p.Account != "postgres" || len(p.anchors) != 1 || p.Number != 1 {
		t.Errorf("%+v with %d anchors", p.Header, len(p.anchors))
	}
}

func TestSudoCommandWithoutRecorderIsLoggedAsUnrecorded(t *testing.T) {
	h, r := recordingHost(t, policy.RecordOn)
	h.time.Pass(recorderWait)
	if report := h.want("", 1).anchor(); report.Why != "no recorder started" || report.Session != r.Name() {
		t.Errorf("%+v", report)
	}
}

func TestSessionStartedBeforeRecordingWasEnabledIsLoggedAsUnrecorded(t *testing.T) {
	t.Parallel()
	h := newHost(t, policy.RecordNone).start()
	h.grant("alice")
	h.askSudo("alice").sudo.BeginSession("postgres")
	h.waitFor("the session has begun", func() bool { return !h.agent.Sessions()[0].IsPending() })
	h.revise(setRecord(policy.RecordOn, recordingsFor(frank)))
	h.stepUntil("an anchor", func() bool { return len(h.play()) > 0 })
	if why := h.want("", 1).anchor().Why; !strings.Contains(why, "started before") {
		t.Error(why)
	}
}

func setRecord(mode policy.Record, to *policy.Recordings) func(*policy.Document) {
	return func(doc *policy.Document) {
		doc.Roles = maps.Clone(doc.Roles)
		role := doc.Roles["db-admin"]
		role.Record = mode
		doc.Recordings = to
		doc.Roles["db-admin"] = role
		doc.V = 5
	}
}

func TestRecordingKeepsOriginalGrantIDAfterExtension(t *testing.T) {
	t.Parallel()
	h := newHost(t, policy.RecordOn).start()
	first := h.grant("alice")
	r := h.sudo("alice")
	sender := r.record("sh")
	h.print(sender, "before ")
	h.step()
	extension := h.Deployment.Extension(first, 600, brokertest.Key(t), nil, "bob")
	h.grants = append(h.grants, extension)
	h.send(watch.Frame{Dossier: &extension}, func() bool { return h.agent.HasWindowFile(extension.Stem()) })
	h.Clock.Pass(601 * time.Second)
	h.agent.Reload()
	h.waitFor("the first grant has lapsed", func() bool { g, _ := h.ledger.Lookup(first.Stem()); return g.Tombstone != nil })
	h.print(sender, "after")
	h.end(sender)
	if p := h.want("before after[end]", 0); p.Grant != first.Stem().Grant() {
		t.Errorf("under %s", p.Grant)
	}
}

func TestPolicyRevisionChangesEncryptionRecipientsOfNextChunk(t *testing.T) {
	h, r := recordingHost(t, policy.RecordRequired)
	gwen := must(signtest.NewAgeIdentity())
	sender := r.record("sh")
	h.print(sender, "old ")
	h.step()
	h.revise(setRecord(policy.RecordRequired, recordingsFor(gwen)))
	h.print(sender, "new")
	h.end(sender)
	pieces := h.want("old new[end]", 0, gwen).pieces
	_, errOld := pieces[0].Events(gwen)
	_, errNew := pieces[1].Events(frank)
	if errOld == nil || errNew == nil {
		t.Errorf("gwen reads the old piece: %v; frank reads the new one: %v", errOld, errNew)
	}
}

func TestDisablingRecordingInPolicyEndsRecordingButNotSession(t *testing.T) {
	h, r := recordingHost(t, policy.RecordRequired)
	sender := r.record("sh")
	h.print(sender, "recorded")
	h.revise(setRecord(policy.RecordNone, nil))
	h.mu.Lock()
	st := slices.Collect(maps.Values(h.chains))[0].stream
	h.mu.Unlock()
	sender.Add(recording.KindOutput, []byte("private"))
	h.waitFor("the event is passed over", func() bool { h.mu.Lock(); defer h.mu.Unlock(); return st.skipped == 2 })
	h.want("recorded[end the policy no longer has recording turned on]", 0)

	h.revise(setRecord(policy.RecordOn, recordingsFor(frank)))
	sender.Add(recording.KindOutput, []byte("again"))
	h.end(sender)
	h.settle()
	h.wantPlayed(h.play()[1], "[gap 0: earlier output is in another recording, or was not recorded]again[end]", 1)
	if r.sudo.IsDead() {
		t.Error("the session was ended")
	}
}

func TestRecordingHashesAreNotSentUntilBrokersSupportThem(t *testing.T) {
	t.Parallel()
	h := newHost(t, policy.RecordOn)
	h.rules = feature.RecordingHashes - 1
	h.start().grant("alice")
	h.end(h.sudo("alice").record("true"))
	h.time.Pass(time.Hour)
	h.step()
	h.mu.Lock()
	for _, c := range h.chains {
		if c.Anchored != (statement.Anchor{}) {
			t.Errorf("anchored under older rules: %+v", c.Anchored)
		}
	}
	h.mu.Unlock()
	h.rules = feature.RecordingHashes
	h.hearBroker()
	h.want("[end]", 0)
}

func TestAHostThatRecordsNothingSetsNoTimerAndWritesNothing(t *testing.T) {
	t.Parallel()
	h := newHost(t, policy.RecordNone).start()
	h.grant("alice")
	sudo := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	h.waitFor("sudo is allowed", func() bool {
		return sudo.Ask(h.socket("pam"), &wire.Account{Service: "sudo", User: "alice", RUser: "alice"}).Allow
	})
	sudo.BeginSession("postgres")
	h.waitFor("the session is reported", func() bool { return h.reporter.Stats().Sessions == 1 })
	h.BreakglassLogs(1, []string{writeLog(t, "ls")}, true)
	h.check(h.CanRecord())
	h.stop()
	if _, err := os.Stat(h.journal.dir); !errors.Is(err, os.ErrNotExist) || h.timers.Load() > 0 || len(h.wake) > 0 {
		t.Errorf("%d timers; the directory: %v", h.timers.Load(), err)
	}
}

func TestIdleRecordedSessionNeedsNoTimerTicks(t *testing.T) {
	h, r := recordingHost(t, policy.RecordOn)
	sender := r.record("sleep")
	h.waitFor("no tick is wanted", func() bool { return !h.step() && h.spooled.used() == 0 && len(h.segments()) == 0 })
	h.end(sender)
	h.want("[end]", 0)
}

// many returns n in `make soak`, and otherwise a fifth of it.
func many(n int) int {
	if !soak.On {
		return n / 5
	}
	return n
}

// The run is in the unit of the grant that ends first, which here is the login's.
func TestARecordingOfSudoBelongsToTheGrantThatAllowedIt(t *testing.T) {
	t.Parallel()
	h := newHost(t, policy.RecordRequired).start()
	h.revise(func(doc *policy.Document) {
		shell := doc.Roles["db-admin"]
		shell.Accounts = nil
		shell.Sudo = nil
		shell.OwnAccount = policy.OwnAccountOpen
		shell.Record = policy.RecordNone
		doc.Roles = maps.Clone(doc.Roles)
		doc.Roles["shell"] = shell
	})
	own := h.open(h.Deployment.Dossier("alice", "shell", "db1", 300, h.Deployment.Keys["alice"], "bob"))
	recorded := h.grant("alice").Stem().Grant()
	r := h.login(own, "alice").askSudo("alice")
	r.begin()
	if r.Stem != own.Stem() {
		t.Fatalf("the run is in the unit of %s", r.Stem.Grant())
	}
	h.end(r.record("sudo -i"))
	r.sudo.Kill()
	h.waitFor("the run is reported as closed", func() bool {
		return slices.ContainsFunc(h.broker.Reports(), func(r statement.Report) bool { return r.What == statement.SessionClosed })
	})
	if p := h.want("[end]", 0); p.Grant != recorded {
		t.Errorf("the recording belongs to %s, want %s", p.Grant, recorded)
	}
	for _, report := range h.broker.Reports() {
		if report.Session == r.Name() && report.Grant != string(recorded) {
			t.Errorf("the report %q names %s, want %s", report.What, report.Grant, recorded)
		}
	}
}

// A slow disk can hold the sealer up for longer than a recorder that is not required waits for it.
func TestShortCommandIsRecordedEvenWhileTheAgentIsBusy(t *testing.T) {
	h, r := recordingHost(t, policy.RecordOn)
	h.mu.Lock()
	sender := must(protocol.Start(protocol.Options{Socket: r.socket, Sudo: true}))
	sender.Add(recording.KindOutput, []byte("quick"))
	_ = sender.Close(recording.End{})
	h.mu.Unlock()
	h.waitFor("the recording begins", func() bool { return h.recordings.used() > 0 })
	h.want("quick[end]", 0)
}
