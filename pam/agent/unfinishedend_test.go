//go:build root

package agent

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
)

// If a step of an end fails, the grant's processes are still killed, and its timers stay, to finish the end should the
// agent die.
func TestExpiryTimersRemainUntilGrantTeardownSucceeds(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	d := hosttest.DBAdminGrant("alice", "db1")(deployment)
	stem := m.StoreGrant(d)
	a := m.startAgent()
	a.reconcile(t.Context())
	unit, _ := m.Units.Cgroup(stem)
	if err := unit.Add(hosttest.NewCaller(t, hosttest.AliceUID, 0).Cmd.Process.Pid); err != nil {
		t.Fatal(err)
	}
	rules := a.sudoersPath(stem)
	if err := os.Remove(rules); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(filepath.Join(rules, "cannot be removed"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := a.takeEnded(d.Request.Hash(), storage.Tombstone{How: "revoke", At: brokertest.Now()}); err != nil {
		t.Fatal(err)
	}
	a.reconcile(t.Context())
	if pids, _ := unit.PIDs(); len(pids) > 0 || !m.Units.Has(stem) {
		t.Errorf("processes %v; unit and timers exist: %v", pids, m.Units.Has(stem))
	}
	g, _ := a.ledger.Lookup(stem)
	if a.removedRules.lastRemoval(g.SudoCaller(), nil) != notYetRemoved {
		t.Error("another grant of the account could use the rules that are still there")
	}
	if err := os.RemoveAll(rules); err != nil {
		t.Fatal(err)
	}
	m.Clock.Pass(2 * shortPause)
	a.reconcile(t.Context())
	m.WantPresent(stem, false)
	if a.removedRules.lastRemoval(g.SudoCaller(), nil) == notYetRemoved {
		t.Error("the account's other grants stay refused")
	}
}

// An end that cannot be finished does not keep the next agent from serving other grants.
func TestAgentStartsEvenIfOneGrantsTeardownCannotFinish(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	a, stuck, _ := m.startWithGrant(deployment)
	file := a.windowFilePath(stuck)
	if err := errors.Join(a.Close(), os.Remove(file), os.MkdirAll(filepath.Join(file, "cannot be removed"), 0o700)); err != nil {
		t.Fatal(err)
	}
	other := m.StoreGrant(hosttest.DBAdminGrant("erin", "db1")(deployment))
	a = m.startAgent()
	a.reconcile(t.Context())
	m.WantPresent(other, true)
	if open, _ := a.windows.state(stuck); open != nil || m.Units.Has(stuck) {
		t.Error("the grant whose window file is unreadable is still open")
	}
}
