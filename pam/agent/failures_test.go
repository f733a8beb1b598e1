package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/watch"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
)

// The module asks the agent whenever the state directory is not plainly absent. An agent that took a disk error for
// "observing" would allow everybody.
func TestHostWithUnreadableStateStillRefuses(t *testing.T) {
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
func TestClockSetBackAfterTheEndReopensNothing(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	stem := m.StoreDossier(hosttest.DBAdminDossier("alice", "db1")(d))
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
func TestSessionEndsWithFirstOfItsGrantsAfterRestart(t *testing.T) {
	revoke := func(t *testing.T, a *testAgent, d broker.Dossier) {
		if err := a.takeEnded(d.Request.Hash(), storage.Tombstone{How: "revoke", At: brokertest.Now()}); err != nil {
			t.Fatal(err)
		}
		hosttest.WaitFor(t, "its end", func() bool { a.reconcile(t.Context()); return !a.windows.find(d.Stem()).onMachine })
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
			if err := m.Spool().PutTombstone(other.Request.Hash(),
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
			m.StoreDossier(first)
			m.StoreDossier(other)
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
			hosttest.WaitFor(t, "the run gone", run.IsDead)
		})
	}
}

// The agent is killed between starting a run and recording its grants: so nobody could end the run with them.
func TestUnrecordedRunEndsWhenTheAgentRestarts(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	a, stem, cgroup := m.startWithGrant(d)
	recorded, unrecorded := hosttest.NewCaller(t, hosttest.AliceUID, 0), hosttest.NewCaller(t, hosttest.AliceUID, 0)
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
	hosttest.WaitFor(t, "the run nobody knows gone", unrecorded.IsDead)
	if recorded.IsDead() {
		t.Error("the other went too")
	}
}

// One of two grants is revoked between the look at the caller's grants and the move into the other's unit. A run that
// started all the same would belong to a grant that has ended already, and would not end with it.
func TestNoRunStartsUnderAGrantRevokedMeanwhile(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	other := d.Dossier("alice", "root", "db1", 1200, brokertest.Key(t), "bob", "carol")
	m.StoreDossier(d.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob"))
	m.StoreDossier(other)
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

// A full disk keeps ends, also for an agent that starts after a kill. Somebody who may write where the spool lies fills
// the disk, is revoked, and waits for the agent to start again with no broker in reach.
func TestEndIsStoredOnAFullDisk(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	small := filepath.Join(m.Dir, "small")
	if err := errors.Join(os.Mkdir(small, 0o700), unix.Mount("tmpfs", small, "tmpfs", 0, "size=512k"),
		os.CopyFS(filepath.Join(small, "host"), os.DirFS(filepath.Join(m.Dir, "host")))); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(small, unix.MNT_DETACH) })
	m.Dir = small
	d := hosttest.DBAdminDossier("alice", "db1")(deployment)
	stem := m.StoreDossier(d)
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

// On a full disk the host still follows its brokers: revoked grants end and new windows open, so that somebody can make
// room. Ends have disk space of their own, and the next agent knows them. When that space is nearly used up, nothing
// starts any more; once there is room, everything works again.
func TestFullDiskKeepsAccessOpen(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	disk, start := m.onOwnDisk()
	m.Enforce()
	fill := func() string {
		t.Helper()
		file, err := os.CreateTemp(disk, "full")
		for err == nil {
			_, err = file.Write(make([]byte, 4096))
		}
		if !errors.Is(err, unix.ENOSPC) {
			t.Fatal(err)
		}
		if err := file.Close(); err != nil { // an open file keeps its room after it was removed
			t.Fatal(err)
		}
		return file.Name()
	}
	revoked := hosttest.DBAdminDossier("alice", "db1")(deployment)
	m.StoreDossier(revoked)
	a := start()
	reserve := a.config.Spool.ReservedBytes()
	files := []string{fill()}
	late := hosttest.DBAdminDossier("erin", "db1")(deployment)
	ended := &watch.EndedFrame{Request: revoked.Request.Hash(), How: broker.EndedByRevoke, At: brokertest.Now()}
	for _, frame := range []watch.Frame{{Dossier: &late}, {Ended: ended}, {Beat: brokertest.Now()}} {
		if err := a.take(frame); err != nil {
			t.Fatalf("the stream breaks off: %v", err)
		}
	}
	a.reconcile(t.Context())
	if m.Units.Has(revoked.Stem()) || !m.Units.Has(late.Stem()) {
		t.Errorf("revoked %v, new %v\n%s", m.Units.Has(revoked.Stem()), m.Units.Has(late.Stem()), m.Log)
	}
	if v, err := a.ledger.Proved(late.Stem()); err != nil || a.Snapshot().MayStart(v.Grant) != nil {
		t.Errorf("nobody gets in to make room: %v, %v", err, a.Snapshot().MayStart(v.Grant))
	}
	if c := m.LoadSpool(); c.Tombstones[revoked.Request.Hash()].At == 0 {
		t.Error("the next agent would not know of the end")
	}
	for a.config.Spool.ReservedBytes() >= storage.MinReserve { // others end meanwhile, and what fills the disk goes on
		if err := a.takeEnded(hosttest.DBAdminDossier("alice", "db1")(deployment).Request.Hash(),
			storage.Tombstone{How: "revoke", At: brokertest.Now()}); err != nil {
			t.Fatal(err)
		}
		files = append(files, fill())
	}
	m.Clock.Pass(2 * shortPause)
	a.reconcile(t.Context())
	v, _ := a.ledger.Proved(late.Stem())
	if a.Snapshot().MayStart(v.Grant) == nil {
		t.Error("something starts where no end can be kept")
	}
	for _, file := range files {
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
	}
	m.Clock.Pass(2 * shortPause)
	a.reconcile(t.Context())
	if err := a.Snapshot().MayStart(v.Grant); err != nil ||
		!a.config.Spool.Has(storage.DossierDir, string(late.Stem())+".json") ||
		a.config.Spool.ReservedBytes() != reserve {
		t.Errorf("there is room again: %v, %d bytes held for ends\n%s", err, a.config.Spool.ReservedBytes(), m.Log)
	}
}

// While the spool's disk is read-only nothing starts, because no end could be stored: not under open grants, not under
// new ones, not under the next agent. Ends still happen, and everything works again when the disk is writable.
func TestReadOnlyDiskStartsNothingButEndsGrants(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	disk, start := m.onOwnDisk()
	remount := func(flags uintptr) {
		t.Helper()
		if err := unix.Mount("", disk, "", unix.MS_REMOUNT|flags, ""); err != nil {
			t.Fatal(err)
		}
	}
	mayStart := func(a *testAgent, stem broker.Stem) error {
		t.Helper()
		g, err := a.ledger.Proved(stem)
		if err != nil {
			return err
		}
		return a.Snapshot().MayStart(g.Grant)
	}
	d := hosttest.DBAdminDossier("alice", "db1")(deployment)
	revoked, lapsing, lasting := m.StoreDossier(d),
		m.StoreDossier(deployment.Dossier("alice", "db-admin", "db1", 60, brokertest.Key(t), "bob")),
		m.StoreDossier(deployment.Dossier("alice", "db-admin", "db1", 900, brokertest.Key(t), "bob"))
	a := start()
	for _, stem := range []broker.Stem{revoked, lapsing, lasting} {
		if err := mayStart(a, stem); err != nil || !m.Units.Has(stem) {
			t.Fatalf("%s: %v, unit %v", stem, err, m.Units.Has(stem))
		}
	}

	remount(unix.MS_RDONLY)
	if err := a.takeDossier(deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t),
		"bob")); !strings.Contains(fmt.Sprint(err), unix.EROFS.Error()) {
		t.Errorf("a new dossier: %v", err)
	}
	if err := a.takeEnded(d.Request.Hash(), storage.Tombstone{How: "revoke", At: brokertest.Now()}); !strings.Contains(fmt.Sprint(err), unix.EROFS.Error()) {
		t.Errorf("an end: %v", err)
	}
	m.Clock.Pass(90 * time.Second)
	a.reconcile(t.Context())
	if m.Units.Has(revoked) || m.Units.Has(lapsing) {
		t.Errorf("after the end: revoked %v, lapsed %v", m.Units.Has(revoked), m.Units.Has(lapsing))
	}
	if err := mayStart(a, lasting); err == nil || !m.Units.Has(lasting) {
		t.Errorf("beside a disk that keeps no end: %v; what runs goes on: %v", err, m.Units.Has(lasting))
	}

	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	a = start() // it cannot know of the revocation
	for _, stem := range []broker.Stem{revoked, lapsing, lasting} {
		if err := mayStart(a, stem); err == nil || stem != lasting && m.Units.Has(stem) {
			t.Errorf("the next agent, %s: %v, unit %v", stem, err, m.Units.Has(stem))
		}
	}

	remount(0)
	if err := a.takeEnded(d.Request.Hash(), storage.Tombstone{How: "revoke", At: brokertest.Now()}); err != nil {
		t.Error(err)
	}
	m.Clock.Pass(2 * shortPause)
	a.reconcile(t.Context())
	if err := mayStart(a, lasting); err != nil {
		t.Errorf("the disk is back: %v", err)
	}
	if err := mayStart(a, revoked); err == nil || m.Units.Has(revoked) {
		t.Error("revoked, and open")
	}
}
