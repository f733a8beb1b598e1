//go:build root

package report

import (
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/privileges"
	"pim-ssh/pam/system"
)

const outOfReach = "these changes are older than its first use, or need access that it did not give"

const plantedPreload = "planted: /etc/ld.so.preload: loader, mode 0644"

func useGrant(a *reportingHost, stem broker.Stem) {
	a.SessionOpened(system.Session{N: 1, Stem: stem, Service: "sshd", Account: "root", Opened: a.clock.Now()})
}

// giveOnly limits a grant to the account with the given uid, as if db-admin did not have its one command as root.
func giveOnly(a *reportingHost, stem broker.Stem, uid uint32) {
	a.leftovers.mu.Lock()
	defer a.leftovers.mu.Unlock()
	b := a.leftovers.baselines[stem]
	b.grant = nil
	b.Uids = []uint32{uid}
	b.reach.uids = []uint32{uid}
}

func TestChangesAreAttributedOnlyToGrantsThatCouldHaveMadeThem(t *testing.T) {
	h := newFileMachine(t)
	h.Enforce()
	a := h.startAndLook()
	idle := h.openGrant(a, "root", 300)
	weak := h.openGrant(a, "db-admin", 300)
	root := h.openGrant(a, "root", 300)
	giveOnly(a, weak, 110)
	useGrant(a, weak)
	useGrant(a, root)
	a.leftovers.compare(t.Context())
	h.plant("etc/ld.so.preload", "x")
	for _, stem := range []broker.Stem{idle, root, weak} {
		h.revoke(a, stem)
		a.leftovers.compare(t.Context())
	}
	beside := "beside: " + string(root.Grant()) + ": open in the same time"
	want := map[string][]string{string(root.Grant()): {plantedPreload},
		string(idle.Grant()): {"not by this grant: nothing ran under it on this host", plantedPreload, beside},
		string(weak.Grant()): {"not by this grant: " + outOfReach, plantedPreload, beside}}
	if diff := cmp.Diff(want, h.reportedItems(statement.ResidueFound)); diff != "" {
		t.Error(diff)
	}
}

func TestChangesAreAttributedToAGrantWhoseAccountWasEquivalentToRoot(t *testing.T) {
	h := newFileMachine(t)
	h.plant("etc/group", "docker:x:9:postgres\n")
	h.Enforce()
	a := h.startAndLook()
	postgres, err := a.leftovers.Lookup("postgres")
	if err != nil || postgres == 0 {
		t.Fatal(postgres, err)
	}
	stem := h.openGrant(a, "db-admin", 300)
	giveOnly(a, stem, postgres)
	useGrant(a, stem)
	a.leftovers.compare(t.Context())
	h.plant("etc/group", "docker:x:9:\n") // the holder covers their tracks
	h.plant("etc/ld.so.preload", "x")
	h.revoke(a, stem)
	a.leftovers.compare(t.Context())
	if got := h.reportedItems(statement.ResidueFound)[string(stem.Grant())]; len(got) == 0 || got[0] != plantedPreload {
		t.Errorf("%q", got)
	}
}

func TestChangesAreAttributedToAGrantWhoseAccountWasLookedUpLate(t *testing.T) {
	h := newFileMachine(t)
	h.Enforce()
	var directoryUp atomic.Bool
	a := startReporter(h.Machine, Config{Scan: h.look, Accepted: func() []hostprivileges.Privilege { return nil }})
	a.leftovers.Lookup = func(statement.Account) (uint32, error) {
		if !directoryUp.Load() {
			return 0, system.ErrNoAccount
		}
		return 4711, nil
	}
	a.leftovers.compare(t.Context())
	g := broker.Grant{Stem: "abcdefgh", Accounts: []statement.Account{"deploy"}}
	a.leftovers.grantOpened(g)
	useGrant(a, g.Stem)
	directoryUp.Store(true)
	a.leftovers.compare(t.Context())
	key := privileges.Change{Subject: "/home/deploy/.ssh/authorized_keys",
		After: privileges.State{Kind: "keys", Mark: "m", Access: privileges.Access{IsKnown: true, Mode: 0o600, UID: 4711, GID: 4711}}}
	if !newLeftoverWatcher(a.leftovers.Config, a.outbox).baselines[g.Stem].reach.covers(key) {
		t.Error("the holder is cleared of a key in their account")
	}
}

func TestChangeBeforeGrantsFirstUseIsNotAttributedToIt(t *testing.T) {
	h := newFileMachine(t)
	h.Enforce()
	a := h.startAndLook()
	h.plant("etc/ld.so.preload", "x")
	stem := h.openGrant(a, "root", 300)
	a.leftovers.compare(t.Context())
	useGrant(a, stem)
	h.revoke(a, stem)
	a.leftovers.compare(t.Context())
	if got := h.reportedItems(statement.ResidueFound)[string(stem.Grant())]; len(got) != 2 || got[0] != "not by this grant: "+outOfReach {
		t.Errorf("%q", got)
	}
}

func TestUnusedGrantCountsAsUsedAfterTheAgentIsKilled(t *testing.T) {
	h := newFileMachine(t)
	a := h.startAndLook()
	stem := h.openGrant(a, "root", 300)
	a.leftovers.compare(t.Context())
	a.leftovers.saveIdle()
	for _, want := range []bool{true, false} { // the second agent is killed
		if got := newLeftoverWatcher(a.leftovers.Config, a.outbox).baselines[stem].reach.idle; got != want {
			t.Errorf("idle is %v, want %v", got, want)
		}
	}
}

// The previous agent may have stopped before it saved anything about the grant.
func TestChangesAreAttributedToAGrantThatBeganBeforeTheAgentStarted(t *testing.T) {
	h := newFileMachine(t)
	h.Enforce()
	a := h.startAndLook()
	a.leftovers.started += 600
	stem := h.openGrant(a, "root", 900)
	a.leftovers.compare(t.Context())
	h.plant("etc/ld.so.preload", "x")
	h.revoke(a, stem)
	a.leftovers.compare(t.Context())

	want := map[string][]string{string(stem.Grant()): {plantedPreload}}
	if diff := cmp.Diff(want, h.reportedItems(statement.ResidueFound)); diff != "" {
		t.Error(diff)
	}
}
