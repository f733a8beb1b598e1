//go:build root

package agent

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
)

// The module asks the agent whenever the state directory is not plainly absent. An agent that took a disk error for
// "observing" would allow everybody.
func TestAgentFailsClosedIfStateDirectoryIsUnreadable(t *testing.T) {
	for sentence, damage := range map[string]func(state string) error{
		"a file stands on the way to it": func(state string) error {
			return errors.Join(os.RemoveAll(filepath.Dir(state)), os.WriteFile(filepath.Dir(state), nil, 0o600))
		},
		"it is a link to nowhere": func(state string) error { return os.Symlink("nowhere", state) },
		"it is a link to itself":  func(state string) error { return os.Symlink(filepath.Base(state), state) },
	} {
		t.Run(sentence, func(t *testing.T) {
			m := newMachine(t, brokertest.New(t, nil))
			a := m.startAgent()
			if err := damage(filepath.Join(m.Dir, "enforcing")); err != nil {
				t.Fatal(err)
			}
			if got := a.toAnswer("sudo", "alice", &system.Peer{}, deny(errNotOpen, "")); got.Allow {
				t.Error("allowed")
			}
		})
	}
}

// The agent is dead when the window ends, and the timers end the grant. Then somebody sets the clock back into the
// window (no further than MaxBehind allows: the newest time on disk is as old as the agent's death) and starts the
// agent again.
func TestSettingClockBackDoesNotReactivateExpiredGrant(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(d))
	a := m.startAgent()
	a.reconcile(t.Context())
	m.WantPresent(stem, true)
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}

	m.Clock.Pass(601 * time.Second)
	for _, path := range m.Units.Windows[stem].RemoveFiles { // as the timers do
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
	if err := m.Units.Close(t.Context(), stem); err != nil {
		t.Fatal(err)
	}
	m.Clock.Set(-500*time.Second, 0)
	a = m.startAgent()
	a.reconcile(t.Context())
	m.WantPresent(stem, false)
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	a = m.startAgent() // and it stays over when its record is gone
	a.reconcile(t.Context())
	m.WantPresent(stem, false)
}

// A sudo run under two grants lives in the unit of one of them. The agent is killed, starts again, and cannot open the
// grants again. The run goes on, stays known, and ends at once with the other grant.
func TestSessionUnderTwoGrantsEndsWithEitherEvenAfterAnAgentRestart(t *testing.T) {
	revoke := func(t *testing.T, a *testAgent, d broker.Dossier) {
		if err := a.takeEnded(d.Request.Hash(), storage.Tombstone{How: "revoke", At: brokertest.Now()}); err != nil {
			t.Fatal(err)
		}
		wait.For(t, "its end", func() bool { a.reconcile(t.Context()); return !a.windows.find(d.Stem()).onMachine })
	}
	for sentence, c := range map[string]func(t *testing.T, m *machine, other broker.Dossier){
		"PID 1 does not answer it, and then the other is revoked": func(t *testing.T, m *machine,
			other broker.Dossier) {
			m.Units.OpenError = errors.New("daemon-reload")
			a := m.startAgent()
			a.reconcile(t.Context())
			revoke(t, a, other)
		},
		"granting has stopped, and then the other is revoked": func(t *testing.T, m *machine, other broker.Dossier) {
			a := m.startAgent()
			m.forkPolicy(a)
			a.reconcile(t.Context())
			revoke(t, a, other)
		},
		"a frame comes in its first round, and then the other is revoked": func(t *testing.T, m *machine,
			other broker.Dossier) {
			a := m.startAgent()
			a.config.Watchdog = func() { a.Reload() }
			a.reconcile(t.Context())
			a.reconcile(t.Context())
			revoke(t, a, other)
		},
		"it was killed between the tombstone of the other and its end": func(t *testing.T, m *machine,
			other broker.Dossier) {
			if err := m.AgentDir().PutTombstone(other.Request.Hash(),
				storage.Tombstone{How: "revoke", At: brokertest.Now()}); err != nil {
				t.Fatal(err)
			}
			m.startAgent()
		},
	} {
		t.Run(sentence, func(t *testing.T) {
			deployment := brokertest.New(t, nil)
			m := newMachine(t, deployment)
			m.Enforce()
			first := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
			other := deployment.Dossier("alice", "root", "db1", 1200, brokertest.Key(t), "bob", "carol")
			m.StoreGrant(first)
			m.StoreGrant(other)
			a := m.startAgent()
			for range 3 {
				a.reconcile(t.Context())
			}
			run := hosttest.NewCaller(t, hosttest.AliceUID, 0)
			cgroup, exists := a.cgroupOf(first.Stem())
			if !exists {
				t.Fatal(m.Log)
			}
			opened, err := a.sessions.start(system.Session{Stem: first.Stem(),
				Grants: []broker.Stem{first.Stem(), other.Stem()}, Process: system.Process{PID: run.Cmd.Process.Pid},
				Service: "sudo", Account: "postgres"}, cgroup)
			if err = errors.Join(err, a.sessions.finishStart(opened, 1), a.Close()); err != nil {
				t.Fatal(err)
			}
			c(t, m, other)
			wait.For(t, "the run gone", run.IsDead)
		})
	}
}

// The agent is killed between starting a run and recording its grants: so nobody could end the run with them.
func TestRestartedAgentKillsSudoRunWithoutSavedState(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	a, stem, cgroup := m.startWithGrant(d)
	recorded := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	unrecorded := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	for _, run := range []*hosttest.Caller{recorded, unrecorded} {
		s, err := a.sessions.start(system.Session{Stem: stem, Grants: []broker.Stem{stem},
			Process: system.Process{PID: run.Cmd.Process.Pid}, Service: "sudo", Account: "postgres"}, cgroup)
		if err == nil && run == recorded {
			err = a.sessions.finishStart(s, 1)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	m.startAgent().reconcile(t.Context())
	wait.For(t, "the run nobody knows gone", unrecorded.IsDead)
	if recorded.IsDead() {
		t.Error("the other went too")
	}
}

// One of two grants is revoked between the look at the caller's grants and the move into the other's unit. A run that
// started all the same would belong to a grant that has ended already, and would not end with it.
func TestSudoRunIsRefusedIfGrantIsRevokedWhileItStarts(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	other := d.Dossier("alice", "root", "db1", 1200, brokertest.Key(t), "bob", "carol")
	m.StoreGrant(d.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob"))
	m.StoreGrant(other)
	a := m.startAgent()
	for range 3 {
		a.reconcile(t.Context())
	}
	live, r := a.sudoGrantsNow(hosttest.AliceUID, "alice")
	if len(live) != 2 {
		t.Fatal(r, m.Log)
	}
	if err := a.takeEnded(other.Request.Hash(), storage.Tombstone{How: "revoke", At: brokertest.Now()}); err != nil {
		t.Fatal(err)
	}
	a.reconcile(t.Context())
	run := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	pidfd, err := unix.PidfdOpen(run.Cmd.Process.Pid, 0)
	if err != nil {
		t.Fatal(err)
	}
	p := &system.Peer{PID: run.Cmd.Process.Pid, RealUID: hosttest.AliceUID, Pidfd: pidfd}
	defer p.Close()
	s := system.Session{Stem: live[0].Stem, Grants: []broker.Stem{live[0].Stem, live[1].Stem},
		Process: system.Process{PID: p.PID}, Service: "sudo", Account: "postgres"}
	if got := a.moveIntoUnit(live, s, p); got.allow {
		t.Error("placed under a grant that had ended")
	}
}

// A full disk keeps ends, also for an agent that starts after a kill. Somebody who may write where the state directory lies fills
// the disk, is revoked, and waits for the agent to start again with no broker in reach.
func TestRevocationIsPersistedOnFullDisk(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	small := filepath.Join(m.Dir, "small")
	if err := errors.Join(os.Mkdir(small, 0o700), unix.Mount("tmpfs", small, "tmpfs", 0, "size=512k"),
		os.CopyFS(filepath.Join(small, "host"), os.DirFS(filepath.Join(m.Dir, "host")))); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(small, unix.MNT_DETACH) })
	m.Dir = small
	d := hosttest.DBAdminGrant("alice", "db1")(deployment)
	stem := m.StoreGrant(d)
	a := m.startAgent()
	a.reconcile(t.Context())
	m.WantPresent(stem, true)
	full, err := os.Create(filepath.Join(small, "full"))
	for err == nil {
		_, err = full.Write(make([]byte, 4096))
	}
	if !errors.Is(err, unix.ENOSPC) {
		t.Fatal(err)
	}
	if err := a.takeEnded(d.Request.Hash(), storage.Tombstone{How: "revoke", At: brokertest.Now()}); err != nil {
		t.Errorf("not kept: %v", err)
	}
	a.reconcile(t.Context())
	m.WantPresent(stem, false)
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	a = m.startAgent()
	a.reconcile(t.Context())
	m.WantPresent(stem, false)
}
