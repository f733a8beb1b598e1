package agent

import (
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/watch"
)

// A broker tells a host that was down of an end by the whole dossier, with the end in it.
func TestALoggedRunKeepsAGrantThatEndedWhileTheHostWasDown(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	earlier := d.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	own := d.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	m.StoreDossier(earlier)
	m.StoreDossier(own)
	m.Clock.Stop()
	m.Clock.Pass(10 * time.Second)
	a := m.startAgent()
	ran := a.clock.Now()
	for _, ended := range []broker.Dossier{earlier, own} {
		ended.Ended = &broker.Ended{How: broker.EndedByReturn, At: a.clock.Now()}
		if err := a.take(watch.Frame{Dossier: &ended}); err != nil {
			t.Fatal(err)
		}
		m.Clock.Pass(10 * time.Second)
	}
	for _, when := range []string{"at once", "after a restart"} {
		a.reconcile(t.Context())
		m.WantPresent(own.Stem(), false)
		if got, _ := a.SudoGrantOf("alice", ran); got != own.Stem() {
			t.Errorf("%s: got %q, want %s", when, got, own.Stem())
		}
		if err := a.Close(); err != nil {
			t.Fatal(err)
		}
		a = m.startAgent()
	}
}
