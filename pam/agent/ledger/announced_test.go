//go:build root

package ledger

import (
	"errors"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
)

// newMachineWithCustodians returns a host whose policy has custodians, and a revision that two of them have signed
// instead of the steward dave.
func newMachineWithCustodians(t *testing.T) (*hosttest.Machine, statement.Proof) {
	t.Helper()
	d := brokertest.New(t, nil)
	d.AdoptPolicy(d.SignPolicy(d.NextPolicy(func(doc *policy.Document) {
		doc.V = 4
		doc.Breakglass = d.Custodians(3600)
	}), "dave"))
	rescue := d.SignPolicy(d.NextPolicy(func(doc *policy.Document) {
		doc.Stewards.People = []statement.Person{"carol"}
	}),
		"c1", "c3")
	return hosttest.NewMachine(t, d), rescue
}

func (a *testLedger) handleFrames(t *testing.T, want error, frames ...watch.Frame) {
	t.Helper()
	for _, frame := range frames {
		if err := a.NewStream(false, nil).Take(frame); !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
}

// A hostile broker says at once that what custodians signed is in force. This host waits an hour by its own clock,
// which neither a restart of the agent nor a change of the wall clock shortens.
func TestThreat_HostileBrokersCannotShortenTheDelayOfARevisionByCustodians(t *testing.T) {
	t.Parallel()
	m, rescue := newMachineWithCustodians(t)
	a := openLedger(m)
	a.handleFrames(t, nil, watch.Frame{Policy: &rescue}, beatOf(m))
	if logged := m.Log.String(); !strings.Contains(logged,
		"a policy revision was signed by break-glass custodians") ||
		!strings.Contains(logged, "c1 c3") {
		t.Errorf("it is not said:\n%s", logged)
	}
	m.Clock.Pass(50 * time.Minute)
	a.handleFrames(t, nil, watch.Frame{Policy: &rescue}, beatOf(m))
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	a = openLedger(m)
	m.Clock.Set(5*time.Hour, 0)
	a.handleFrames(t, nil, watch.Frame{Policy: &rescue}, beatOf(m))
	if revision := a.Snapshot().Chain.Ref().Revision; revision != 2 {
		t.Fatalf("after 50 minutes it judges by revision %d", revision)
	}
	m.Clock.Pass(10*time.Minute + time.Second)
	a.handleFrames(t, ErrStartOver, beatOf(m))
	if doc := a.Snapshot().Chain.Current(); doc.Revision != 3 || !doc.Steward("carol") {
		t.Fatalf("after an hour it judges by revision %d", doc.Revision)
	}
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	a = openLedger(m)
	if a.Snapshot().Chain.Ref().Revision != 3 {
		t.Errorf("the next agent judges by revision %d\n%s", a.Snapshot().Chain.Ref().Revision, m.Log)
	}
}

// A host that was cut off does not know what the stewards signed meanwhile.
func TestHostAdoptsARevisionByCustodiansOnlyAfterBrokersDo(t *testing.T) {
	t.Parallel()
	m, rescue := newMachineWithCustodians(t)
	a := openLedger(m)
	a.handleFrames(t, nil, watch.Frame{Announced: &rescue}, beatOf(m))
	m.Clock.Pass(2 * time.Hour)
	a.handleFrames(t, nil, beatOf(m), watch.Frame{Announced: &rescue}, beatOf(m))
	if revision := a.Snapshot().Chain.Ref().Revision; revision != 2 {
		t.Fatalf("it judges by revision %d", revision)
	}
	a.handleFrames(t, ErrStartOver, watch.Frame{Policy: &rescue})
	if revision := a.Snapshot().Chain.Ref().Revision; revision != 3 {
		t.Errorf("it judges by revision %d", revision)
	}
}

// The stewards' revision replaces the announced one, and granting goes on.
func TestStewardRevisionSupersedesPendingCustodianRevision(t *testing.T) {
	t.Parallel()
	m, rescue := newMachineWithCustodians(t)
	a := openLedger(m)
	theirs := m.Deployment.SignPolicy(
		m.Deployment.NextPolicy(func(doc *policy.Document) { doc.Auditors = []statement.Person{"frank", "gwen"} }),
		"dave")
	a.handleFrames(t, nil, watch.Frame{Announced: &rescue}, watch.Frame{Policy: &theirs}, watch.Frame{Policy: &rescue})
	m.Clock.Pass(2 * time.Hour)
	a.handleFrames(t, ErrStartOver, beatOf(m)) // an hour after it refused a revision, it asks for all again
	a.handleFrames(t, nil, beatOf(m), watch.Frame{Policy: &rescue}, beatOf(m))
	if s := a.Snapshot(); !s.Chain.Current().Auditor("gwen") || s.Stopped != nil {
		t.Errorf("revision %d, halted by %v", s.Chain.Ref().Revision, s.Stopped)
	}
}
