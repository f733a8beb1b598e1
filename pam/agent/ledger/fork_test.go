//go:build root

package ledger

import (
	"errors"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
)

func (a *testLedger) wantForked(t *testing.T, when string, want bool) {
	t.Helper()
	if stopped := a.Snapshot().Stopped; errors.Is(stopped, policy.ErrFork) != want {
		t.Fatalf("%s, the reason to stop granting is: %v", when, stopped)
	}
}

func TestRootResolvesPolicyForkByNamingBranchToKeep(t *testing.T) {
	t.Parallel()
	d := brokertest.New(t, nil)
	m := hosttest.NewMachine(t, d)
	a := openLedger(m)
	show := func(proofs ...*statement.Proof) {
		for _, p := range proofs {
			a.handleFrames(t, nil, watch.Frame{Policy: p})
		}
	}
	keep := func(hash statement.Hash) error {
		_, err := m.AgentDir().KeepBranch(hash)
		a = a.reopen()
		return err
	}
	second := signNewAuditor(m, "alice")
	rival := signNewAuditor(m, "bob")
	laterRival := signNewAuditor(m, "gwen")
	show(second, rival)

	for name, hash := range map[string]statement.Hash{
		"the other branch":           rival.Hash(),
		"a revision before the fork": d.Chain.Deployment(),
		"an unknown revision":        statement.HashOf(nil),
	} {
		if err := keep(hash); broker.KindOf(err) != broker.Conflict {
			t.Errorf("naming %s gives %v, want a conflict", name, err)
		}
		a.wantForked(t, "after naming "+name, true)
	}

	if err := errors.Join(keep(second.Hash()), keep(d.Chain.Deployment())); err != nil {
		t.Fatal(err)
	}
	a.wantForked(t, "after naming this branch, and then an older revision", false)
	if left, err := m.AgentDir().List("fork"); err != nil || len(left) > 0 {
		t.Errorf("0.5.0 would still find the evidence %v: %v", left, err)
	}
	show(rival, laterRival)
	a.wantForked(t, "after a broker showed rivals of the kept revision", false)

	d.AdoptPolicy(*second)
	third := signNewAuditor(m, "bob")
	show(third, signNewAuditor(m, "gwen"))
	a.wantForked(t, "after a fork of a later revision", true)

	d.AdoptPolicy(*third)
	fourth := signNewAuditor(m, "alice")
	show(fourth)
	a.wantForked(t, "after the next revision", true)
	if err := keep(fourth.Hash()); err != nil {
		t.Fatal(err)
	}
	a.wantForked(t, "after naming a revision that follows the fork", false)
}

// A thief's revision was stopped, but a broker gave it to the host. The thief can also sign its successor.
func TestThreat_HostThatAdoptedACancelledRevisionStaysHaltedDespiteNewerOnes(t *testing.T) {
	t.Parallel()
	m, a := newMachineWithDelay(t)
	d := m.Deployment
	stolen := signNewAuditor(m, "gwen")
	stop := d.SignPolicy(d.Chain.Stop(stolen.Hash()), "dave")
	m.Clock.Pass(2 * time.Hour)
	a.handleFrames(t, nil, watch.Frame{Policy: stolen}, beatOf(m), watch.Frame{Policy: &stop})

	d.Chain = a.Chain()
	renewal := d.SignPolicy(d.NextPolicy(func(doc *policy.Document) { doc.Expires++ }), "dave")
	a.handleFrames(t, nil, watch.Frame{Policy: &renewal})
	a.wantRevision(t, 4)
	a.wantForked(t, "after the thief's renewal", true)
	a.reopen().wantForked(t, "after a restart", true)
}
