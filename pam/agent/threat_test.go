//go:build root

package agent

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
)

// Attack: a hostile broker ends a grant and gives as the reason a text that a terminal obeys. Some terminals type an
// answer into the shell, which is root's.
func TestThreat_BrokerCannotInjectEscapeSequencesIntoTerminals(t *testing.T) {
	x := newGrantHost(t, nil)
	cgroup, _ := x.cgroupOf(x.first.Stem())
	s := hosttest.NewTerminal(t, nil, "/bin/sleep", "600").MoveTo(t, cgroup, "s-99")
	s.StartReading()
	const word = "\x1b]0;id >/root/owned\a\x1b[21t\r\n[sudo] password for alice: \u009b21t"
	if err := x.take(watch.Frame{Ended: &watch.EndedFrame{Request: x.first.Request.Hash(),
		How: broker.EndedHow(word), At: brokertest.Now()}}); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "she is told", func() bool { return strings.Contains(s.Output(), "ends now") })
	x.waitPresent(x.first, false)
	if got := s.Output(); strings.ContainsAny(got, "\x1b\a\u009b") || strings.Contains(got, "password") {
		t.Errorf("the broker wrote %q", got)
	}
}

// Attack: before her window ends, alice has PID 1 move a process of hers with the group into her own slice, where it
// forks and exits for ever: so every pid in /proc is gone when it is read.
func TestThreat_ProcessWithGrantedGroupCannotEvadeKillByForking(t *testing.T) {
	deployment := newDeploymentWithGroups(t, nil, "www")
	m := newMachine(t, deployment)
	m.Enforce()
	stem := m.StoreGrant(deployment.Dossier("alice", "web-deploy", "db1", 600, brokertest.Key(t)))
	a := m.startAgent()
	a.reconcile(t.Context())
	slice := system.Cgroup{}
	for _, tree := range m.Units.Trees {
		dir := string(tree) + fmt.Sprintf("/user.slice/user-%d.slice", hosttest.AliceUID)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { hosttest.RemoveTree(t, dir); _ = os.Remove(filepath.Dir(dir)) })
		slice.Dirs = append(slice.Dirs, dir)
	}
	hops := hosttest.CompileProgram(t, "char c; while (read(0, &c, 1) > 0); for (;;) if (fork() > 0) _exit(0);")
	start := func(groups []uint32, program ...string) {
		t.Helper()
		c := exec.Command(program[0], program[1:]...)
		in, err := c.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		c.SysProcAttr = &syscall.SysProcAttr{Setsid: true,
			Credential: &syscall.Credential{Uid: hosttest.AliceUID, Gid: hosttest.AliceUID, Groups: groups}}
		if err := c.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Process.Kill(); _ = c.Wait() })
		if err := errors.Join(hosttest.MoveProcess(slice, c.Process.Pid), in.Close()); err != nil {
			t.Fatal(err)
		}
	}
	start([]uint32{61133}, hops)
	start(nil, "/bin/sleep", "600") // from before the window
	m.runTimerCommands(stem)
	wait.For(t, "what carries nothing alone lives, and goes on", func() bool {
		pids, err := slice.PIDs()
		if err != nil || len(slices.Compact(pids)) != 1 { // one in each hierarchy
			return false
		}
		state, err := os.ReadFile(filepath.Join(slice.Dirs[0], "cgroup.events"))
		return err == nil && strings.Contains(string(state), "frozen 0")
	})
}

// Attack: somebody sets the clock beyond a window and back, between two rounds of the loop. The timers have fired, and
// the membership that the agent restores must have timers again: otherwise nothing ends it when the agent is dead.
func TestThreat_GroupMembershipRestoredAfterClockJumpStillExpires(t *testing.T) {
	d := newDeploymentWithGroups(t, nil, "www")
	m := newMachine(t, d)
	m.Enforce()
	stem := m.StoreGrant(d.Dossier("alice", "web-deploy", "db1", 600, brokertest.Key(t)))
	a := m.startAgent()
	a.reconcile(t.Context())
	m.wantMembers("open", "alice:www")
	m.runTimerCommands(stem)
	if err := m.Units.Close(t.Context(), stem); err != nil {
		t.Fatal(err)
	}
	a.reconcile(t.Context())
	m.wantMembers("the clock is right again", "alice:www")
	if !m.Units.Has(stem) {
		t.Error("she is in the group, and no timer will end it")
	}
}

// Attack: the agent dies after it stored an end and before it ended the grant. The host still reports the end, for
// which the person who revoked the grant waits.
func TestThreat_RevocationSavedBeforeAgentCrashIsStillReported(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	m.Enforce()
	d := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	stem := m.StoreGrant(d)
	a := m.startAgent()
	a.reconcile(t.Context())
	m.WantPresent(stem, true)
	if err := a.takeEnded(d.Request.Hash(), storage.Tombstone{How: "revoke", At: brokertest.Now()}); err != nil {
		t.Fatal(err)
	}
	a = m.restart(a)
	m.WantPresent(stem, false)
	for _, r := range m.reportsOf(a) {
		if r.What == statement.GrantEnded && r.Grant == string(stem.Grant()) {
			return
		}
	}
	t.Error("it is not reported that it ended here")
}

// Attack: a hostile broker names ends of requests that this host never saw, and takes no reports. This removes no other
// report, and the state directory does not grow.
func TestThreat_FakeGrantEndsFromBrokerCannotFillReportQueue(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	m.FillReports(20)
	a := m.startAgent()
	for n := range 100 {
		if err := a.takeEnded(statement.HashOf([]byte{byte(n)}),
			storage.Tombstone{How: "revoke", At: brokertest.Now()}); err != nil {
			t.Fatal(err)
		}
		a.reporter.Flush()
	}
	if n := m.CountFiles(storage.ReportDir); n != hosttest.MaxReports {
		t.Errorf("%d reports wait, want %d", n, hosttest.MaxReports)
	}
	m.limits.Tombstones = 101
	a = m.restart(a)
	for range 3 { // nor of requests that it makes up
		d := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "mallory")
		if err := a.takeGrant(d); err != nil {
			t.Fatal(err)
		}
		err := a.takeEnded(d.Request.Hash(), storage.Tombstone{How: "revoke", At: brokertest.Now()})
		a.reconcile(t.Context())
		a.reporter.Flush()
		if ends := m.CountFiles(storage.TombstoneDir); err != nil || ends > m.limits.Tombstones {
			t.Errorf("%d ends kept, %v", ends, err)
		}
	}
	if n := m.CountFiles(storage.ReportDir); n > hosttest.MaxReports {
		t.Errorf("%d reports wait", n)
	}
}

// Attack: a session that must end has thousands of processes. Sending a signal to each delays neither its end nor
// another's.
func TestThreat_ThousandsOfProcessesCannotDelayGrantEnd(t *testing.T) {
	x := newGrantHost(t, nil)
	cgroup, _ := x.cgroupOf(x.first.Stem())
	hosttest.StartProcesses(t, cgroup.Child("s-99"), 3000)
	if err := x.takeEnded(x.first.Request.Hash(), storage.Tombstone{How: "revoke", At: brokertest.Now()}); err != nil {
		t.Fatal(err)
	}
	x.waitPresent(x.first, false)
}
