package agent

import (
	"os"
	"path/filepath"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/system"
)

// The next agent must know the sessions that still run, and no others.
func TestRunningSessionIsRecorded(t *testing.T) {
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
func TestThreatRecreatedUnitTakesTheNextRun(t *testing.T) {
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
	m, dir := newMachine(t, brokertest.New(t, nil)), t.TempDir()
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
	if r.skipNumbers([]string{"s-20", "s-3"}); r.lastNumber != 20 {
		t.Errorf("the next session follows number %d", r.lastNumber)
	}
}
