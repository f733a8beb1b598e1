//go:build root

package agent

import (
	"bytes"
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/doctor/health"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/system"
)

func hasCondition(a *testAgent, id string) bool {
	return slices.ContainsFunc(a.monitor().State().Findings, func(c hoststate.Finding) bool { return c.ID == id })
}

// followedWithGrant starts an agent, and waits until a scripted broker has sent it a grant and a heartbeat, and the
// grant is open.
func followedWithGrant(t *testing.T) (*machine, *hosttest.ScriptedBroker, *serving, broker.Dossier) {
	t.Helper()
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	b := hosttest.NewScriptedBroker(t, d, d.BrokerKey)
	s := m.serveWithBroker(b)
	dossier := hosttest.DBAdminGrant("alice", "db1")(d)
	b.SendFrame(watch.Frame{Dossier: &dossier})
	b.SendBeat(m.Machine, 7)
	m.WaitPresent(dossier.Stem(), true)
	wait.For(t, "the first beat", func() bool { return s.Snapshot().Contact.Wall != 0 })
	return m, b, s, dossier
}

func TestRevocationIsProcessedAfterUnreadableStreamFrames(t *testing.T) {
	t.Parallel()
	m, b, s, dossier := followedWithGrant(t)
	for _, line := range [][]byte{
		[]byte("no JSON"), []byte(`{"index":8,"of_a_later_build":true}`), bytes.Repeat([]byte("x"), watch.MaxFrame+70_000),
		hosttest.Encode(t, watch.Frame{Index: hosttest.Index(8), Policy: &statement.Proof{Payload: []byte(`{"v":99,"kind":"policy"}`)}}),
	} {
		b.Lines <- line
	}
	b.SendFrame(watch.Frame{Index: hosttest.Index(9), Ended: &watch.EndedFrame{Request: dossier.Request.Hash(),
		How: broker.EndedByRevoke, At: brokertest.Now()}})
	m.WaitPresent(dossier.Stem(), false)
	first, _ := s.monitor().State().Refusal()
	if b.Watches() != 1 || !hasCondition(s.testAgent, "frame_skipped") || first.ID != "policy_refused" ||
		!strings.Contains(first.Next, "upgrade") {
		t.Errorf("%d streams, and the state is %+v", b.Watches(), s.monitor().State())
	}
	next := hosttest.NextRevision(m.Deployment, func(*policy.Document) {})
	b.SendFrame(watch.Frame{Index: hosttest.Index(10), Policy: proofOf(next.Proofs()[1])})
	wait.For(t, "a policy that it reads", func() bool { return !hasCondition(s.testAgent, "policy_refused") })
}

// The frame that the host cannot read is the revocation. No beat counts until the whole list has ended the grant.
func TestUnreadableRevocationFrameForcesResyncThatEndsGrant(t *testing.T) {
	t.Parallel()
	m, b, s, dossier := followedWithGrant(t)
	contact := s.Snapshot().Contact
	unreadable := `"ended":{"request":"` + dossier.Request.Hash().String() + `","at":"in the format of a later build"}}`
	b.Lines <- []byte(`{"index":8,` + unreadable)
	b.SendBeat(m.Machine, 8)
	wait.For(t, "a new stream", func() bool { return b.Watches() == 2 })
	if query, _ := b.Watch(1); query != "" || s.Snapshot().Contact != contact {
		t.Fatalf("it asks for %q, and its contact went from %v to %v", query, contact, s.Snapshot().Contact)
	}
	// The list has the same frame. It ends what it does not show as live, so its beat counts, and other grants open.
	other := hosttest.DBAdminGrant("alice", "db1")(m.Deployment)
	b.Lines <- []byte(`{` + unreadable)
	b.SendFrame(watch.Frame{Dossier: &other})
	m.Clock.Pass(time.Second) // two beats in one second can give the same contact
	b.SendBeat(m.Machine, 8)
	m.WaitPresent(dossier.Stem(), false)
	m.WaitPresent(other.Stem(), true)
	wait.For(t, "contact again", func() bool { return s.Snapshot().Contact != contact })
	if !hasCondition(s.testAgent, "frame_skipped") {
		t.Errorf("%+v", s.monitor().State())
	}
}

// serveWithoutRedial starts an agent that has lost its stream from the broker. Its timers never fire, so it does not
// reconnect by itself.
func serveWithoutRedial(t *testing.T, m *machine, b *hosttest.ScriptedBroker) *testAgent {
	t.Helper()
	m.brokerAddress = b.Address()
	clocks := m.Clock.Clock()
	clocks.After = func(time.Duration) <-chan time.Time { return nil }
	a, err := m.newAgent(clocks, m.Log.Logger())
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{}, 2)
	go func() { a.follower.Run(ctx); done <- struct{}{} }()
	go func() { a.runLoop(ctx); done <- struct{}{} }()
	t.Cleanup(func() { stop(); <-done; <-done })
	b.Lines <- nil
	wait.For(t, "the stream lost", func() bool { return hasCondition(a, "brokers_unheard") })
	return a
}

// patient returns a context in which a question may wait for a minute, which is enough even on a busy machine.
func patient(t *testing.T) context.Context {
	return context.WithValue(t.Context(), waitsKey{}, func() waits { return waits{time.Minute, time.Minute} })
}

func TestSudoWithoutGrantMakesHostReconnectToBroker(t *testing.T) {
	t.Parallel()
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	b := hosttest.NewScriptedBroker(t, d, d.BrokerKey)
	a := serveWithoutRedial(t, m, b)
	dossier := hosttest.DBAdminGrant("alice", "db1")(d)
	b.SendFrame(watch.Frame{Dossier: &dossier})
	b.SendBeat(m.Machine, 7)
	live, r := a.sudoGrants(patient(t), caller{account: "alice", uid: hosttest.AliceUID}, &system.Peer{PID: os.Getpid()})
	if len(live) > 0 || !errors.Is(r.why, errGrantJustArrived) {
		t.Fatalf("%+v\n%s", r, m.Log)
	}
	if live, r := a.sudoGrantsNow(hosttest.AliceUID, "alice"); len(live) == 0 || !a.monitor().State().Granting() {
		t.Errorf("the next run: %v; the state: %+v", r.why, a.monitor().State())
	}
	if late := a.grantJustArrived(patient(t), hosttest.ErinUID, "erin"); late || b.Watches() != 2 {
		t.Errorf("a refusal beside a working stream: heard too late: %v, %d streams", late, b.Watches())
	}
}

func TestDoctorReportsThatBrokersRefusedEnrolment(t *testing.T) {
	t.Parallel()
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	b := hosttest.NewScriptedBroker(t, d, d.BrokerKey)
	b.Refuse(statement.KindEnrolment, 403)
	s := m.serveWithBroker(b)
	allowSocket(t, s.pam)
	root := hosttest.NewCaller(t, 0, 0)
	refusal := func() (finding.Finding, bool) {
		root.Ask(s.pam, &wire.Status{})
		own, err := health.ReadOwnFindings(s.config.RunDir)
		if err != nil {
			t.Fatal(err)
		}
		i := slices.IndexFunc(own, func(f finding.Finding) bool { return f.ID == "brokers_refuse" })
		return append(own, finding.Finding{})[max(i, 0)], i >= 0
	}
	wait.For(t, "the refusal", func() bool { _, has := refusal(); return has })
	if f, _ := refusal(); f.What != "the brokers refuse this machine's enrolment: no" ||
		!strings.Contains(f.Next, "pim-ssh host add") {
		t.Errorf("%+v", f)
	}
	b.Refuse(statement.KindEnrolment, 0)
	b.SendBeat(m.Machine, 1)
	wait.For(t, "the refusal gone", func() bool { _, has := refusal(); return !has })
	wait.For(t, "a second token to be refused again", func() bool { return !s.config.AgentDir.MayEnrolAgain() })
}
