//go:build root

package agent

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/system"
)

// The next agent must know the sessions that still run, and no others.
func TestOnlyRunningSessionsArePersistedForAgentRestart(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	a, stem, cgroup := m.startWithGrant(d)
	for _, lives := range []bool{true, false} {
		sudo := hosttest.NewCaller(t, hosttest.AliceUID, 0)
		started, err := a.sessions.start(system.Session{Stem: stem, Grants: []broker.Stem{stem},
			Process: system.Process{PID: sudo.Cmd.Process.Pid}, Service: "sudo"}, cgroup)
		if err != nil {
			t.Fatal(err)
		}
		if !lives {
			sudo.Kill()
		}
		if err := a.sessions.finishStart(started, 0); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(filepath.Join(a.config.RunDir, sessionsDir, started.Name()+".json")); (err == nil) != lives {
			t.Errorf("alive %t: its record: %v", lives, err)
		}
	}
}

// Attack: somebody kills a grant's unit from outside, with the cgroups prepared in it. Once the unit has been started
// again, no run is refused because of that.
func TestThreat_SudoWorksAfterKilledGrantUnitIsRecreated(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	a, stem, before := m.startWithGrant(deployment)
	for range 2 * maxPrepared {
		if err := a.sessions.prepare(stem, before); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(before.SessionNames()); n != maxPrepared {
		t.Errorf("%d stand ready, want %d", n, maxPrepared)
	}
	if err := m.Units.Close(t.Context(), stem); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(a.sudoersPath(stem)); err != nil { // its timers do
		t.Fatal(err)
	}
	a.windows.find(stem).timersFor = 0
	a.reconcile(t.Context())
	cgroup, _ := a.cgroupOf(stem)
	sudo := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	if _, err := a.sessions.start(system.Session{Stem: stem, Process: system.Process{PID: sudo.Cmd.Process.Pid},
		Service: "sudo"}, cgroup); err != nil {
		t.Error(err)
	}
}

// A session whose file is not trusted is unknown to the next agent, which ends it.
func TestDamagedSessionFilesAreNotLoaded(t *testing.T) {
	m := newMachine(t, brokertest.New(t, nil))
	dir := t.TempDir()
	session := func(n uint64) string { return string(hosttest.Encode(t, system.Session{N: n, Stem: stemForTests})) }
	for name, text := range map[string]string{"s-7.json": session(7), "s-8.json": session(8) + "{",
		"s-9.json": session(10)} {
		m.WriteFile(filepath.Join(dir, name), text, 0o600)
	}
	r, err := loadSessions(dir, m.Log.Logger())
	if err != nil || len(r.list()) != 1 || len(r.ofGrant(stemForTests)) != 0 || r.lastNumber != 7 {
		t.Fatalf("%+v, %v", r, err)
	}
	for name, want := range map[string]bool{"s-7": true, "s-07": false, "s-0": false, "stray": false} {
		if _, known := r.byName(name); known != want {
			t.Errorf("%s is known: %v", name, known)
		}
	}
	r.skipNumbers([]string{"s-20", "s-3"})
	if r.lastNumber != 20 {
		t.Errorf("the next session follows number %d", r.lastNumber)
	}
}

func TestLoginIsReportedWhenItOpensAndWhenItsProcessesAreGone(t *testing.T) {
	h := newManualHost(t, nil)
	events := h.countEvents()
	d := h.grant("alice", "db-login", 600)
	p := h.shell("postgres", d)
	if s := h.sessions.list()[0]; s.Process.Start == 0 || len(h.sessions.prepared[d.Stem()]) != 1 {
		t.Errorf("%+v, and %v are prepared", s, h.sessions.prepared)
	}
	h.must(unix.PidfdSendSignal(p.Pidfd, unix.SIGKILL, nil, 0))
	_, err := unix.Wait4(p.PID, nil, 0, nil)
	h.must(err)
	h.step()
	if events.sessionsOpened != 1 || events.sessionsClosed != 1 {
		t.Errorf("%+v", events)
	}
}

func TestSessionFileExistsOnlyWhileRestartedAgentWouldNeedIt(t *testing.T) {
	h := newManualHost(t, nil)
	stem := h.grant("alice", "db-login", 600).Stem()
	r := h.sessions
	unit, _ := h.cgroupOf(stem)
	p := h.process(0, "sudo id")
	isSaved := func(s system.Session) bool {
		_, err := os.Stat(filepath.Join(r.dir, s.Name()+".json"))
		return err == nil
	}
	for name, c := range map[string]struct {
		s                 system.Session
		meanwhile         func(n uint64)
		saved, unreported bool
	}{
		"pending": {system.Session{Connected: true}, func(uint64) {}, false, false},
		"running": {system.Session{Account: "root"}, func(uint64) {}, true, true},
		"closed":  {system.Session{Account: "root"}, func(n uint64) { r.markClosed(n) }, false, false},
		"moved":   {system.Session{}, func(n uint64) { h.must(r.update(n, func(s *system.Session) { s.Stem = stemForTests })) }, true, false},
		"removed": {system.Session{}, func(n uint64) { r.remove(n); h.must(r.update(n, func(s *system.Session) { s.Stem = stem })) }, false, false},
	} {
		c.s.Stem = stem
		c.s.Process.PID = p.PID
		s, err := r.start(c.s, unit)
		h.must(errors.Join(err, hosttest.MoveProcess(unit.Child("elsewhere"), p.PID))) // its cgroup is empty
		if (r.connectionCount() == 1) != s.Connected {
			t.Errorf("%s: %d connections", name, r.connectionCount())
		}
		r.markDisconnected(s.N)
		c.meanwhile(s.N)
		if isSaved(s) {
			t.Errorf("%s: saved before its start is finished", name)
		}
		h.must(r.finishStart(s, 0))
		saved := isSaved(s)
		if _, unreported := r.remove(s.N); saved != c.saved || unreported != c.unreported {
			t.Errorf("%s: saved %v, its end is to be reported: %v", name, saved, unreported)
		}
	}
	if isSaved(system.Session{}) {
		t.Error("an unknown session was saved")
	}
}

func TestNoSessionStartsOutsideACgroup(t *testing.T) {
	h := newManualHost(t, nil)
	r := h.sessions
	unit := hosttest.OpenUnit(t, h.m.Units, stemForTests)
	for _, in := range []system.Cgroup{{}, unit} {
		if _, err := r.start(system.Session{Process: system.Process{PID: 1 << 30}}, in); err == nil { // no such pid
			t.Errorf("a session started in %v", in)
		}
	}
	if r.prepare(stemForTests, system.Cgroup{}) == nil {
		t.Error("a cgroup was prepared without a unit")
	}
	for range maxPrepared + 1 {
		h.must(r.prepare(stemForTests, unit))
	}
	last := r.lastNumber
	r.skipNumbers([]string{"s-99999999999999999999"})
	if r.lastNumber != last ||
		len(r.prepared[stemForTests]) != maxPrepared {
		t.Errorf("the last number is %d, and %v are prepared", r.lastNumber, r.prepared)
	}
}
