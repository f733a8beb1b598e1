//go:build root

package agent

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/expiry"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
)

func TestGrantIsActiveOnlyBetweenItsStartAndEndTimes(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	stem := m.StoreGrant(laterGrant(d)) // from in 300 s, for 600 s
	a := m.startAgent()
	a.reconcile(t.Context())
	m.WantPresent(stem, false)
	m.Clock.Pass(301 * time.Second)
	a.reconcile(t.Context())
	m.WantPresent(stem, true)
	m.Clock.Pass(600 * time.Second)
	a.reconcile(t.Context())
	m.WantPresent(stem, false)
	if _, err := os.Stat(a.config.AgentDir.Path(storage.TombstoneDir)); err != nil {
		t.Fatal(err)
	}
	m.Clock.Pass(-600 * time.Second) // both clocks back, and everything forgotten but the disk: it stays over
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	m.startAgent().reconcile(t.Context())
	m.WantPresent(stem, false)
}

// Everything that ends the window is set up before the one thing that begins it; when a step fails, nothing begins.
func TestGrantIsNotActivatedIfExpiryTimersCannotBeSet(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Units.OpenError = context.DeadlineExceeded
	stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(d))
	a := m.startAgent()
	a.reconcile(t.Context())
	if unit, sudoers, _ := m.Present(stem); unit || sudoers {
		t.Errorf("unit %v, sudoers %v", unit, sudoers)
	}
	if g := a.ledger.Find(func(broker.Grant) bool { return true }); len(g) != 1 || a.windows.find(stem).open != nil {
		t.Error("the ledger says it is open")
	}
	m.Units.OpenError = nil
	a.reconcile(t.Context())
	if unit, _, _ := m.Present(stem); unit {
		t.Error("tried again at once")
	}
	m.Clock.Pass(3 * time.Second)
	a.reconcile(t.Context())
	m.WantPresent(stem, true)
}

// Alice has two grants, erin has one. Alice's sudo run belongs to both of hers, lives in the unit of the one that
// lapses first, and ends with whichever ends first. Erin's never ends with them.
func TestRevocationEndsExactlyTheSessionsOfTheGrant(t *testing.T) {
	t.Parallel()
	for sentence, c := range map[string]struct{ revokeLater, closed bool }{
		"the grant whose unit it is in":                        {false, false},
		"the other grant, which lapses later":                  {true, false},
		"the other grant, when sudo -b has closed its session": {true, true},
	} {
		t.Run(sentence, func(t *testing.T) {
			deployment := brokertest.New(t, nil)
			m := newMachine(t, deployment)
			m.Enforce()
			first := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
			other := deployment.Dossier("alice", "root", "db1", 1200, brokertest.Key(t), "bob", "carol")
			erinsGrant := deployment.Dossier("erin", "db-admin", "db1", 600, brokertest.Key(t), "gwen")
			for _, d := range []broker.Dossier{first, other, erinsGrant} {
				m.StoreGrant(d)
			}
			s := m.serve()
			s.settle()
			wait.For(t, "three grants open", func() bool { return strings.Count(m.Log.String(), "grant open") == 3 })
			sudo := hosttest.NewCaller(t, hosttest.AliceUID, 0)
			erin := hosttest.NewCaller(t, hosttest.ErinUID, 0)
			for caller, user := range map[*hosttest.Caller]string{sudo: "alice", erin: "erin"} {
				if got := caller.Ask(s.pam, sudoAccount(user)); !got.Allow {
					t.Fatalf("%s: %+v", user, got)
				}
				if got := caller.Ask(s.pam, sudoOpen(user, "postgres")); !got.Allow {
					t.Fatalf("%s: %+v", user, got)
				}
			}
			if !strings.Contains(sudo.Cgroups(), first.Stem().Unit()) {
				t.Fatalf("not in the unit that ends first: %s", sudo.Cgroups())
			}
			if c.closed {
				sudo.Ask(s.pam, &wire.Close{Service: "sudo", User: "postgres", RUser: "alice"})
				s.settle()
			}
			revoked := first
			if c.revokeLater {
				revoked = other
			}
			if err := s.takeEnded(revoked.Request.Hash(),
				storage.Tombstone{How: "revoke", At: brokertest.Now()}); err != nil {
				t.Fatal(err)
			}
			wait.For(t, "the session gone", sudo.IsDead)
			s.settle()
			if erin.IsDead() {
				t.Error("erin's session went too")
			}
			m.WaitPresent(revoked.Stem(), false)
			m.WantPresent(erinsGrant.Stem(), true)
			if got := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")); !got.Allow {
				t.Errorf("her other grant goes on: %+v", got)
			}
		})
	}
}

func TestRemovingEligibilityEndsGrantPermanently(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(d))
	a := m.startAgent()
	a.reconcile(t.Context())
	m.WantPresent(stem, true)
	without := hosttest.NextRevision(d, func(doc *policy.Document) { doc.Groups["engineers"] = []statement.Person{"erin"} })
	if err := a.takePolicy(without.Proofs()[1]); err != nil {
		t.Fatal(err)
	}
	a.reconcile(t.Context())
	m.WantPresent(stem, false)
	d.Chain = without
	again := hosttest.NextRevision(d, func(doc *policy.Document) {
		doc.Groups["engineers"] = []statement.Person{"alice", "erin"}
	})
	if err := a.takePolicy(again.Proofs()[2]); err != nil {
		t.Fatal(err)
	}
	a.reconcile(t.Context())
	m.WantPresent(stem, false)
}

// A statement made under a policy that this host has not seen waits for that policy, and opens then.
func TestGrantUnderNewerPolicyActivatesOnceThatRevisionArrives(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	two := hosttest.NextRevision(d, func(doc *policy.Document) { doc.Operators = []statement.Person{"dave", "gwen"} })
	d.Chain = two
	stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(d))
	a := m.startAgent()
	a.reconcile(t.Context())
	m.WantPresent(stem, false)
	if err := a.takePolicy(two.Proofs()[1]); err != nil {
		t.Fatal(err)
	}
	a.reconcile(t.Context())
	m.WantPresent(stem, true)
}

// An approver shortens a window that is open already: the timers are set to the earlier end.
func TestShorteningActiveGrantMovesExpiryTimersEarlier(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	d := hosttest.DBAdminGrant("alice", "db1")(deployment)
	stem := m.StoreGrant(d)
	a := m.startAgent()
	a.reconcile(t.Context())
	before := m.Units.Windows[stem].Until
	d.Decisions = append(d.Decisions, deployment.Approve("carol", d.Request, func(s *statement.Decision) {
		s.Duration = 60
	}))
	if err := a.takeGrant(d); err != nil {
		t.Fatal(err)
	}
	a.reconcile(t.Context())
	after := m.Units.Windows[stem].Until
	g := a.ledger.Find(func(broker.Grant) bool { return true })
	if len(g) != 1 || after != g[0].Until {
		t.Fatalf("armed for %s, the grant ends otherwise\n%s", after, m.Log)
	}
	if g[0].Until < before {
		text, err := os.ReadFile(filepath.Join(m.Dir, "run", sudoersDir, stem.SudoersFile()))
		if err != nil || !strings.Contains(string(text), sudoers.NotAfter(after)) {
			t.Errorf("%v\n%s", err, text)
		}
	}
}

func TestReplayedProofDoesNotReactivateEndedGrant(t *testing.T) {
	for sentence, end := range map[string]func(a *testAgent, d broker.Dossier) error{
		"ended by the stream": func(a *testAgent, d broker.Dossier) error {
			return a.takeEnded(d.Request.Hash(), storage.Tombstone{How: "return", At: brokertest.Now()})
		},
		"ended in the dossier": func(a *testAgent, d broker.Dossier) error {
			d.Ended = &broker.Ended{How: broker.EndedByRevoke, At: brokertest.Now()}
			return a.takeGrant(d)
		},
	} {
		t.Run(sentence, func(t *testing.T) {
			deployment := brokertest.New(t, nil)
			m := newMachine(t, deployment)
			for _, fresh := range []bool{true, false} { // before the host ever saw the grant, and after it opened
				d := hosttest.DBAdminGrant("alice", "db1")(deployment)
				a := m.startAgent()
				if !fresh {
					if err := a.takeGrant(d); err != nil {
						t.Fatal(err)
					}
					a.reconcile(t.Context())
					m.WantPresent(d.Stem(), true)
				}
				if err := end(a, d); err != nil {
					t.Fatal(err)
				}
				a.reconcile(t.Context())
				if err := a.takeGrant(d); err != nil {
					t.Fatal(err)
				}
				a.reconcile(t.Context())
				m.WantPresent(d.Stem(), false)
				if err := a.Close(); err != nil {
					t.Fatal(err)
				}
				a = m.startAgent()
				a.reconcile(t.Context())
				m.WantPresent(d.Stem(), false)
				if err := a.Close(); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// The loop looks at most once a second at dossiers that it will not open, and calls Beat at most once a second. A loop
// without a pause once flooded PID 1 with these calls, and nobody could log in meanwhile.
func TestUnusableGrantsDoNotMakeAgentBusyLoop(t *testing.T) {
	deployment := brokertest.New(t, nil)
	elsewhere := func() broker.Dossier { return hosttest.DBAdminGrant("alice", "db2")(deployment) }
	refused := func() broker.Dossier {
		return deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "mallory")
	}
	for sentence, c := range map[string]struct {
		dossier func() broker.Dossier
		forked  bool
	}{
		"for another host":                 {dossier: elsewhere},
		"approved by somebody who may not": {dossier: refused},
		"granting has stopped": {dossier: func() broker.Dossier { return hosttest.DBAdminGrant("alice", "db1")(deployment) },
			forked: true},
	} {
		t.Run(sentence, func(t *testing.T) {
			m := newMachine(t, deployment)
			for range 20 {
				m.StoreGrant(c.dossier())
			}
			a := m.startAgent()
			beats := 0
			a.config.Watchdog = func() { beats++ }
			if c.forked {
				m.forkPolicy(a)
			}
			for range 10 {
				if pause := a.reconcile(t.Context()); pause < shortPause {
					t.Errorf("looks again after %v", pause)
				}
			}
			if beats != 1 {
				t.Errorf("%d signs of life within a second", beats)
			}
			m.Clock.Pass(shortPause)
			a.reconcile(t.Context())
			if beats != 2 {
				t.Errorf("%d signs of life a second later", beats)
			}
		})
	}
}

// A grant that a broker's whole list leaves out ended while this host followed no broker.
func TestGrantMissingFromBrokersFullListIsEnded(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	kept := hosttest.DBAdminGrant("alice", "db1")(d)
	dropped := hosttest.DBAdminGrant("erin", "db1")(d)
	m.StoreGrant(kept)
	m.StoreGrant(dropped)
	a := m.startAgent()
	a.reconcile(t.Context())
	list := a.receiver.NewStream(true, nil)
	if err := errors.Join(list.Take(watch.Frame{Dossier: &kept}),
		list.Take(watch.Frame{Index: hosttest.Index(7), Beat: a.clock.Now()})); err != nil {
		t.Fatal(err)
	}
	a.reconcile(t.Context())
	m.WantPresent(kept.Stem(), true)
	m.WantPresent(dropped.Stem(), false)
}

// wakingUnits wakes the agent's loop each time it opens a unit.
type wakingUnits struct {
	Units
	a *testAgent
}

func (u wakingUnits) Open(ctx context.Context, w expiry.Window) (system.Cgroup, error) {
	u.a.wake.Set()
	return u.Units.Open(ctx, w)
}

// slowUnits is slow to open each unit. It counts the units that it opened while the unit of the grant other still existed.
type slowUnits struct {
	*hosttest.CgroupUnits
	other             broker.Stem
	openedBesideOther int
}

func (u *slowUnits) Open(ctx context.Context, w expiry.Window) (system.Cgroup, error) {
	if u.Has(u.other) {
		u.openedBesideOther++
	}
	time.Sleep(30 * time.Millisecond)
	return u.CgroupUnits.Open(ctx, w)
}

// An agent that starts again, or a host whose findings were repaired, has many grants to open. A grant that is revoked
// meanwhile ends before all of them are open.
func TestRevocationDoesNotWaitForPendingGrantActivations(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	m.Enforce()
	a, revoked, cgroup := m.startWithGrant(deployment)
	if err := errors.Join(cgroup.Child("s-99").Make(),
		hosttest.MoveProcess(cgroup.Child("s-99"), hosttest.StartShell(t,
			`trap "" TERM HUP; while :; do sleep 1; done`).Process.Pid)); err != nil {
		t.Fatal(err)
	}
	const many = 40
	for range many {
		m.StoreGrant(hosttest.DBAdminGrant("erin", "db1")(deployment))
	}
	units := &slowUnits{CgroupUnits: m.Units, other: revoked}
	a.config.Units = units
	g, _ := a.ledger.Lookup(revoked)
	if err := errors.Join(a.ledger.Reload(), a.takeEnded(g.Request, storage.Tombstone{How: "revoke"})); err != nil {
		t.Fatal(err)
	}
	for m.Units.Has(revoked) {
		a.reconcile(t.Context())
	}
	t.Logf("%d of %d were opened meanwhile", units.openedBesideOther, many)
	if units.openedBesideOther > many/2 {
		t.Error("the end waited for them")
	}
}

// A login that waits for its grant to open waits for a whole round of the loop.
func TestInterruptedPassOfTheMainLoopIsNotCountedAsComplete(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	m.Enforce()
	views := []broker.Stem{m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(deployment)),
		m.StoreGrant(hosttest.DBAdminGrant("erin", "db1")(deployment))}
	a := m.startAgent()
	a.config.Units = wakingUnits{m.Units, a}
	if a.reconcile(t.Context()) != 0 || a.rounds.count != 0 {
		t.Errorf("%d rounds are said to be over", a.rounds.count)
	}
	for a.rounds.count == 0 {
		a.reconcile(t.Context())
	}
	for _, stem := range views {
		m.WantPresent(stem, true)
	}
}

// An idle loop sleeps for long. awaitRound wakes it each time, and returns when its context ends.
func TestIdleMainLoopWakesUpWhenACallerWaitsForIt(t *testing.T) {
	s := newMachine(t, brokertest.New(t, nil)).serve()
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i := range 2000 {
			ctx, cancel := context.WithCancel(t.Context())
			if i%2 == 0 {
				go cancel()
			}
			s.awaitRound(ctx)
			cancel()
		}
	}()
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Error("the loop sleeps while somebody waits for it")
		s.stop()
	}
}

// A window that begins later does not hide, as the reason of a refusal, that another one is being opened.
func TestRefusalMentionsAGrantBeingActivatedRatherThanOneThatStartsLater(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	first := d.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	m.StoreGrant(first)
	m.StoreGrant(d.Extension(first, 600, brokertest.Key(t), nil, "bob"))
	a := m.startAgent()
	if _, r := a.sudoGrantsNow(hosttest.AliceUID, "alice"); !errors.Is(r.why, errNotOpen) {
		t.Errorf("nobody would wait: %v", r.why)
	}
}

// A login under an open grant does not wait for other grants that are being opened, also when the few that are checked
// first allow nothing.
func TestLoginDoesNotWaitForOtherGrantsToActivate(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	m.Enforce()
	open := m.StoreGrant(deployment.Dossier("alice", "db-admin", "db1", 1200, brokertest.Key(t), "bob"))
	a := m.startAgent()
	a.reconcile(t.Context())
	m.WantPresent(open, true)
	for range 3 { // these lapse first, and no loop goes round
		d := deployment.Dossier("erin", "db-admin", "db1", 600, brokertest.Key(t), "bob")
		if err := a.takeGrant(d); err != nil {
			t.Fatal(err)
		}
	}
	a.openGrants.remove(open)
	wait.For(t, "a login that did not wait", func() bool { // one that waits does so for all of opening, each time
		start := time.Now()
		r := a.decideLogin(t.Context(), "postgres")
		if !r.allow || r.grant != open {
			t.Fatalf("allowed %t by %q: %v", r.allow, r.grant, r.why)
		}
		return time.Since(start) < maxOpeningWait
	})
}
