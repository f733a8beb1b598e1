package agent

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/hoststate"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/health"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/wire"
)

func hasCondition(a *Agent, id string) bool {
	return slices.ContainsFunc(a.monitor().State().Findings, func(c hoststate.Finding) bool { return c.ID == id })
}

func (b *scriptedBroker) sendBeat(m *machine, index uint64) {
	b.sendFrame(api.Frame{Index: at(index), Beat: statement.TimeOf(m.Clock.Wall())})
}

// followedWithGrant starts an agent that has an open grant from a scripted broker, and its first beat.
func followedWithGrant(t *testing.T) (*machine, *scriptedBroker, *serving, broker.Dossier) {
	t.Helper()
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	b := newScriptedBroker(t, d, d.BrokerKey)
	s := m.serveWithBroker(b)
	dossier := dbAdminDossier("alice", "db1")(d)
	b.sendFrame(api.Frame{Dossier: &dossier})
	b.sendBeat(m, 7)
	m.WaitPresent(dossier.Stem(), true)
	hosttest.WaitFor(t, "the first beat", func() bool { return s.Snapshot().Contact.Wall != 0 })
	return m, b, s, dossier
}

func TestARevocationIsHeardBehindAFrameThatIsNotTaken(t *testing.T) {
	t.Parallel()
	m, b, s, dossier := followedWithGrant(t)
	for _, line := range [][]byte{
		[]byte("no JSON"), []byte(`{"index":8,"of_a_later_build":true}`), bytes.Repeat([]byte("x"), api.MaxFrame+70_000),
		encode(t, api.Frame{Index: at(8), Policy: &statement.Proof{Payload: []byte(`{"v":99,"kind":"policy"}`)}}),
	} {
		b.lines <- line
	}
	b.sendFrame(api.Frame{Index: at(9), Ended: &api.EndedFrame{Request: dossier.Request.Hash(),
		How: broker.EndedByRevoke, At: brokertest.Now()}})
	m.WaitPresent(dossier.Stem(), false)
	first, _ := s.monitor().State().Refusal()
	if b.watches() != 1 || !hasCondition(s.Agent, "frame_skipped") || first.ID != "policy_refused" ||
		!strings.Contains(first.Next, "upgrade") {
		t.Errorf("%d streams, and the state is %+v", b.watches(), s.monitor().State())
	}
	next := nextRevision(m.Deployment, func(*policy.Document) {})
	b.sendFrame(api.Frame{Index: at(10), Policy: proofOf(next.Proofs()[1])})
	hosttest.WaitFor(t, "a policy that it reads", func() bool { return !hasCondition(s.Agent, "policy_refused") })
}

// The frame that the host cannot read is the revocation. No beat counts until the whole list has ended the grant.
func TestASkippedEndOpensNothing(t *testing.T) {
	t.Parallel()
	m, b, s, dossier := followedWithGrant(t)
	contact := s.Snapshot().Contact
	unreadable := `"ended":{"request":"` + dossier.Request.Hash().String() + `","of_a_later_build":true}}`
	b.lines <- []byte(`{"index":8,` + unreadable)
	b.sendBeat(m, 8)
	hosttest.WaitFor(t, "a new stream", func() bool { return b.watches() == 2 })
	if b.watchQueries[1] != "" || s.Snapshot().Contact != contact {
		t.Fatalf("it asks for %q, and its contact went from %v to %v", b.watchQueries[1], contact, s.Snapshot().Contact)
	}
	// The list has the same frame. It ends what it does not show as live, so its beat counts, and other grants open.
	other := dbAdminDossier("alice", "db1")(m.Deployment)
	b.lines <- []byte(`{` + unreadable)
	b.sendFrame(api.Frame{Dossier: &other})
	b.sendBeat(m, 8)
	m.WaitPresent(dossier.Stem(), false)
	m.WaitPresent(other.Stem(), true)
	hosttest.WaitFor(t, "contact again", func() bool { return s.Snapshot().Contact != contact })
	if !hasCondition(s.Agent, "frame_skipped") {
		t.Errorf("%+v", s.monitor().State())
	}
}

// serveWithoutRedial starts an agent whose own pauses between attempts never end, and whose first attempt has failed.
func serveWithoutRedial(t *testing.T, m *machine, b *scriptedBroker) *Agent {
	t.Helper()
	m.brokerAddress = b.address()
	a := m.startAgent()
	a.Store.Clock.After = func(time.Duration) <-chan time.Time { return nil }
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{}, 2)
	go func() { a.Follow(ctx); done <- struct{}{} }()
	go func() { a.loop(ctx); done <- struct{}{} }()
	t.Cleanup(func() { stop(); <-done; <-done })
	b.lines <- nil
	hosttest.WaitFor(t, "the stream lost", func() bool { return hasCondition(a, "brokers_unheard") })
	return a
}

// patient is the context of a question that may wait as long as a busy machine needs.
func patient(t *testing.T) context.Context {
	return context.WithValue(t.Context(), exchangeEnd{}, time.Now().Add(time.Minute))
}

func TestASudoRunThatTheAgentRefusesMakesTheHostDial(t *testing.T) {
	t.Parallel()
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	b := newScriptedBroker(t, d, d.BrokerKey)
	a := serveWithoutRedial(t, m, b)
	dossier := dbAdminDossier("alice", "db1")(d)
	b.sendFrame(api.Frame{Dossier: &dossier})
	b.sendBeat(m, 7)
	refused := deny(errors.New("no grant"), "")
	if r := a.catchUpForSudo(patient(t), refused, hosttest.AliceUID, "alice"); r.allow || !errors.Is(r.why, errHeardTooLate) {
		t.Fatalf("%+v\n%s", r, m.Log)
	}
	if _, r := a.sudoGrantsNow(hosttest.AliceUID, "alice"); !r.allow || !a.monitor().State().Granting() {
		t.Errorf("the next run: %v; the state: %+v", r.why, a.monitor().State())
	}
	if r := a.catchUpForSudo(patient(t), refused, hosttest.ErinUID, "erin"); r.why != refused.why || b.watches() != 2 {
		t.Errorf("a refusal beside a working stream: %v, %d streams", r.why, b.watches())
	}
}

func TestStrangersCannotMakeAHostDialOften(t *testing.T) {
	t.Parallel()
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Clock.Stop()
	b := newScriptedBroker(t, d, d.BrokerKey)
	a := serveWithoutRedial(t, m, b)
	for range cap(b.lines) {
		b.lines <- nil // each stream ends at once
	}
	for _, want := range []int{1 + 3, 1 + 3 + 1} {
		for range 20 {
			if a.catchUp(patient(t)) {
				t.Fatal("it has caught up without a list")
			}
		}
		if b.watches() != want {
			t.Errorf("%d streams, want %d", b.watches(), want)
		}
		m.Clock.Pass(5 * time.Second)
	}
}

func TestTheDoctorGetsWhatBrokersRefused(t *testing.T) {
	t.Parallel()
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	b := newScriptedBroker(t, d, d.BrokerKey)
	b.refuse[statement.KindEnrolment] = 403
	s := m.serveWithBroker(b)
	allowSocket(t, s.pam)
	root := hosttest.NewCaller(t, 0, 0)
	refusal := func() (finding.Finding, bool) {
		root.Ask(s.pam, &wire.Status{})
		own, err := health.ReadOwnFindings(s.RunDir)
		if err != nil {
			t.Fatal(err)
		}
		i := slices.IndexFunc(own, func(f finding.Finding) bool { return f.ID == "brokers_refuse" })
		return append(own, finding.Finding{})[max(i, 0)], i >= 0
	}
	hosttest.WaitFor(t, "the refusal", func() bool { _, has := refusal(); return has })
	if f, _ := refusal(); f.What != "brokers refuse this machine's enrolment: no" ||
		!strings.Contains(f.Next, "pim-ssh host token") {
		t.Errorf("%+v", f)
	}
	b.mu.Lock()
	delete(b.refuse, statement.KindEnrolment)
	b.mu.Unlock()
	b.sendBeat(m, 1)
	hosttest.WaitFor(t, "the refusal gone", func() bool { _, has := refusal(); return !has })
	hosttest.WaitFor(t, "a second token to be refused again", func() bool { return !s.Spool.MayEnrolAgain() })
}
