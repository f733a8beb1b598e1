//go:build root

package agent

import (
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// A broker tells a host that was down of an end by the whole dossier, with the end in it.
func TestLoggedSudoRunIsAttributedToGrantThatEndedWhileHostWasDown(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	earlier := d.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	own := d.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	m.StoreGrant(earlier)
	m.StoreGrant(own)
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

// The agent restarts before it has reported a run, and it checks the claimed accounts of live grants only.
func TestLoggedSudoRunIsAttributedToSSOUsersEndedGrant(t *testing.T) {
	m, corp := newDirectoryMachine(t)
	d := claiming(m, corp, "zoe")
	m.StoreGrant(d)
	m.Clock.Stop()
	m.Clock.Pass(10 * time.Second)
	ran := statement.TimeOf(m.Clock.Wall())
	if err := m.AgentDir().PutTombstone(d.Request.Hash(), storage.Tombstone{How: "return", At: ran + 1}); err != nil {
		t.Fatal(err)
	}
	m.Clock.Pass(10 * time.Second)
	a := m.startAgent()
	a.checkDueClaims(t.Context(), nil)
	if got, _ := a.SudoGrantOf("zoe", ran); got != d.Stem() {
		t.Errorf("got %q, want %s", got, d.Stem())
	}
	if got, found := a.SudoGrantOf("zoe", ran+5); found {
		t.Errorf("a run after the end is under %s", got)
	}
	if g, _ := a.ledger.Lookup(d.Stem()); g.Account != "" || g.Sudo != nil {
		t.Errorf("the unchecked claim gives access: %+v", g)
	}
}
