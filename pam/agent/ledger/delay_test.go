//go:build root

package ledger

import (
	"errors"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
)

// newMachineWithDelay returns a host that has just received a heartbeat. Its policy, revision 2, delays later revisions
// by one hour.
func newMachineWithDelay(t *testing.T) (*hosttest.Machine, *testLedger) {
	t.Helper()
	d := brokertest.New(t, nil)
	d.AdoptPolicy(d.SignPolicy(d.NextPolicy(func(doc *policy.Document) {
		doc.V = policy.Version
		doc.Breakglass = d.Custodians(60)
		doc.Stewards.Delay = 3600
	}), "dave"))
	m := hosttest.NewMachine(t, d)
	a := openLedger(m)
	a.handleFrames(t, nil, beatOf(m))
	return m, a
}

func signNewAuditor(m *hosttest.Machine, name statement.Person) *statement.Proof {
	d := m.Deployment
	return new(d.SignPolicy(d.NextPolicy(func(doc *policy.Document) { doc.Auditors = []statement.Person{name} }), "dave"))
}

func (a *testLedger) wantRevision(t *testing.T, want uint64) {
	t.Helper()
	if got := a.Snapshot().Chain.Ref().Revision; got != want {
		t.Fatalf("it uses revision %d, not %d", got, want)
	}
}

// The host was offline for 20 minutes of the hour. A restart changes nothing.
func TestThreat_HostileBrokersDoNotShortenTheStewardsDelay(t *testing.T) {
	t.Parallel()
	m, a := newMachineWithDelay(t)
	inForce := watch.Frame{Policy: signNewAuditor(m, "mallory")}
	m.Clock.Pass(20 * time.Minute)
	a.handleFrames(t, nil, inForce, beatOf(m))
	m.Clock.Pass(39 * time.Minute)
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	a = openLedger(m)
	a.handleFrames(t, nil, inForce, beatOf(m))
	a.wantRevision(t, 2)
	m.Clock.Pass(time.Minute + time.Second)
	a.handleFrames(t, ErrStartOver, beatOf(m))
	a.wantRevision(t, 3)
}

func TestHostOfflineLongerThanPolicyDelayAdoptsRevisionsAtOnce(t *testing.T) {
	t.Parallel()
	m, a := newMachineWithDelay(t)
	m.Clock.Pass(2 * time.Hour)
	for _, name := range []statement.Person{"alice", "bob"} {
		p := signNewAuditor(m, name)
		a.NewStream(false, nil).receiver.TakeStewardsPolicies([]statement.Proof{*p})
		a.wantRevision(t, m.Deployment.Chain.Ref().Revision) // but only from a broker
		a.handleFrames(t, nil, watch.Frame{Policy: p})
		m.Deployment.Chain = a.Snapshot().Chain
	}
	a.wantRevision(t, 4)
}

func TestThreat_HostileBrokersDoNotBringBackAStoppedRevision(t *testing.T) {
	t.Parallel()
	m, a := newMachineWithDelay(t)
	waiting := signNewAuditor(m, "mallory")
	stop := m.Deployment.SignPolicy(m.Deployment.Chain.Stop(waiting.Hash()), "dave")
	a.handleFrames(t, nil, watch.Frame{Announced: waiting}, watch.Frame{Policy: waiting}, watch.Frame{Policy: &stop})
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	m.Clock.Pass(2 * time.Hour)
	a = openLedger(m)
	a.handleFrames(t, nil, watch.Frame{Policy: waiting}, beatOf(m))
	if s := a.Snapshot(); s.Chain.Ref().Hash != stop.Hash() || s.Stopped != nil {
		t.Errorf("it uses %v, and has stopped because of %v", s.Chain.Ref(), s.Stopped)
	}
}

func TestEachRevisionWaitsForItsOwnDelay(t *testing.T) {
	t.Parallel()
	m, a := newMachineWithDelay(t)
	m.Clock.Stop()
	m.Clock.Set(0, time.Second-m.Clock.Boot()%time.Second)
	first := signNewAuditor(m, "alice")
	second := signNewAuditor(m, "mallory")
	a.handleFrames(t, nil, watch.Frame{Announced: &m.Deployment.Chain.Proofs()[1]}, watch.Frame{Announced: first})
	m.Clock.Pass(50 * time.Minute)
	a.handleFrames(t, nil, beatOf(m), watch.Frame{Policy: second}, watch.Frame{Announced: second})
	m.Clock.Pass(58 * time.Minute)
	a.handleFrames(t, nil, beatOf(m))
	a.wantRevision(t, 2)
	m.Clock.Pass(2 * time.Minute)
	a.handleFrames(t, ErrStartOver, watch.Frame{Announced: second})
	if a.Chain().Ref().Hash != second.Hash() {
		t.Error("it did not adopt the second revision")
	}
}

func TestRebootDoesNotShortenPolicyDelay(t *testing.T) {
	t.Parallel()
	m, a := newMachineWithDelay(t)
	inForce := watch.Frame{Policy: signNewAuditor(m, "mallory")}
	a.handleFrames(t, nil, inForce)
	m.BootID += "+"
	m.Clock.Set(time.Minute, 2*time.Hour) // this boot's clock has nothing to do with the last one's
	a = a.reopen()
	a.handleFrames(t, nil, inForce, beatOf(m))
	a.wantRevision(t, 2)
}

func TestCancellationLoadedFromDiskDiscardsThePendingRevision(t *testing.T) {
	t.Parallel()
	m, a := newMachineWithDelay(t)
	waiting := signNewAuditor(m, "mallory")
	a.handleFrames(t, nil, watch.Frame{Policy: waiting})
	m.Deployment.AdoptPolicy(m.Deployment.SignPolicy(m.Deployment.Chain.Stop(waiting.Hash()), "dave"))
	if err := errors.Join(a.agentDir.PutPolicy(m.Deployment.Chain), a.Reload()); err != nil {
		t.Fatal(err)
	}
	m.Clock.Pass(2 * time.Hour)
	a.handleFrames(t, nil, beatOf(m))
	if a.Chain().Ref() != m.Deployment.Chain.Ref() {
		t.Errorf("it uses %v", a.Chain().Ref())
	}
}

// One broker gives the host a revision that the stewards discarded, and another shows what took its place.
func TestThreat_HostStopsGrantingIfItAdoptedARevisionThatStewardsDiscarded(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"a removal", "a stop"} {
		t.Run(how, func(t *testing.T) {
			m, a := newMachineWithDelay(t)
			d := m.Deployment
			discarded := signNewAuditor(m, "gwen")
			rival := d.Chain.Stop(discarded.Hash())
			if how == "a removal" {
				rival = d.NextPolicy(func(doc *policy.Document) { doc.Groups["engineers"] = []statement.Person{"alice"} })
			}
			m.Clock.Pass(2 * time.Hour)
			a.handleFrames(t, nil, watch.Frame{Policy: discarded}, beatOf(m))
			a.wantRevision(t, 3)

			a.handleFrames(t, nil, watch.Frame{Policy: new(d.SignPolicy(rival, "dave"))})
			if err := a.Snapshot().Stopped; !errors.Is(err, policy.ErrFork) {
				t.Errorf("the reason to stop granting is: %v", err)
			}
			if err := a.reopen().Snapshot().Stopped; !errors.Is(err, policy.ErrFork) {
				t.Errorf("after a restart, the reason to stop granting is: %v", err)
			}
		})
	}
}

// The boottime of a virtual machine does not count a pause, and the wall clock must not shorten a delay.
func TestResumedVMWaitsOnePolicyDelayForAllMissedRevisions(t *testing.T) {
	t.Parallel()
	m, a := newMachineWithDelay(t)
	var missed []watch.Frame
	for _, name := range []statement.Person{"alice", "bob", "gwen"} {
		p := signNewAuditor(m, name)
		next, err := m.Deployment.Chain.Adopt(*p)
		if err != nil {
			t.Fatal(err)
		}
		m.Deployment.Chain = next
		missed = append(missed, watch.Frame{Policy: p})
	}
	m.Clock.Set(7*24*time.Hour, 0)
	a.handleFrames(t, nil, missed...)
	m.Clock.Pass(50 * time.Minute)
	a.handleFrames(t, nil, beatOf(m))
	a.wantRevision(t, 2)

	m.Clock.Pass(11 * time.Minute)
	a.handleFrames(t, ErrStartOver, beatOf(m))
	a.handleFrames(t, nil, missed...)
	a.wantRevision(t, 5)

	a.handleFrames(t, nil, beatOf(m), watch.Frame{Policy: signNewAuditor(m, "mallory")})
	a.wantRevision(t, 5) // back in contact, so the next one waits
}

func TestThreat_LateCancellationOfOldRevisionDoesNotHaltHost(t *testing.T) {
	t.Parallel()
	m, a := newMachineWithDelay(t)
	d := m.Deployment
	older := signNewAuditor(m, "gwen")
	stop := d.SignPolicy(d.Chain.Stop(older.Hash()), "dave")
	var err error
	if d.Chain, err = d.Chain.Adopt(*older); err != nil {
		t.Fatal(err)
	}
	m.Clock.Pass(2 * time.Hour)
	a.handleFrames(t, nil, watch.Frame{Policy: older}, watch.Frame{Policy: signNewAuditor(m, "bob")}, beatOf(m))
	a.wantRevision(t, 4)
	a.handleFrames(t, nil, watch.Frame{Policy: &stop})
	if err := a.Snapshot().Stopped; err != nil {
		t.Error(err)
	}
}
