package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/report"
	"pim-ssh/pam/spool"
	"pim-ssh/pam/system"
)

// Attack: a hostile broker ends a grant and gives as the reason a text that a terminal obeys. Some terminals type an
// answer into the shell, which is root's.
func TestThreatBrokerSendsNoEscapesToTerminals(t *testing.T) {
	x := newGrantHost(t, nil)
	cgroup, _ := x.cgroupOf(x.first.Stem())
	s := newTestTerminal(t, nil, "/bin/sleep", "600").moveTo(t, cgroup, "s-99")
	s.startReading()
	const word = "\x1b]0;id >/root/owned\a\x1b[21t\r\n[sudo] password for alice: \u009b21t"
	if err := x.HandleFrame(api.Frame{Ended: &api.EndedFrame{Request: x.first.Request.Hash(),
		How: broker.EndedHow(word), At: brokertest.Now()}}, &ledger.Listing{Shown: true}); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "she is told", func() bool { return strings.Contains(s.output(), "ends now") })
	x.waitPresent(x.first, false)
	if got := s.output(); strings.ContainsAny(got, "\x1b\a\u009b") || strings.Contains(got, "password") {
		t.Errorf("the broker wrote %q", got)
	}
}

// compileProgram compiles a small C program that every account may run.
func compileProgram(t *testing.T, body string) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "program")
	build := exec.Command("gcc", "-x", "c", "-static", "-o", program, "-")
	build.Stdin = strings.NewReader("#define _GNU_SOURCE\n#include <fcntl.h>\n#include <sched.h>\n#include " +
		"<signal.h>\n#include <stdio.h>\n" +
		"#include <sys/ioctl.h>\n#include <sys/mount.h>\n#include <unistd.h>\nint main(void) { " + body + " }")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if err := os.Chmod(filepath.Dir(filepath.Dir(program)), 0o755); err != nil {
		t.Fatal(err)
	}
	return program
}

// Attack: before her window ends, alice has PID 1 move a process of hers with the group into her own slice, where it
// forks and exits for ever: so every pid in /proc is gone when it is read.
func TestThreatForkingGroupMemberIsKilled(t *testing.T) {
	deployment := newDeploymentWithGroups(t, nil, "www")
	m := newMachine(t, deployment)
	m.enforce()
	stem := m.storeDossier(deployment.Dossier("alice", "web-deploy", "db1", 600, brokertest.Key(t)))
	a := m.startAgent()
	a.reconcile(t.Context())
	slice := system.Cgroup{}
	for _, tree := range m.units.trees {
		dir := string(tree) + fmt.Sprintf("/user.slice/user-%d.slice", aliceUID)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { removeTree(t, dir); _ = os.Remove(filepath.Dir(dir)) })
		slice.Dirs = append(slice.Dirs, dir)
	}
	hops := compileProgram(t, "char c; while (read(0, &c, 1) > 0); for (;;) if (fork() > 0) _exit(0);")
	start := func(groups []uint32, program ...string) {
		t.Helper()
		c := exec.Command(program[0], program[1:]...)
		in, err := c.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		c.SysProcAttr = &syscall.SysProcAttr{Setsid: true,
			Credential: &syscall.Credential{Uid: aliceUID, Gid: aliceUID, Groups: groups}}
		if err := c.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Process.Kill(); _ = c.Wait() })
		if err := errors.Join(moveProcess(slice, c.Process.Pid), in.Close()); err != nil {
			t.Fatal(err)
		}
	}
	start([]uint32{61133}, hops)
	start(nil, "/bin/sleep", "600") // from before the window
	m.runTimerCommands(stem)
	waitFor(t, "what carries nothing alone lives, and goes on", func() bool {
		pids, err := slice.PIDs()
		if err != nil || len(slices.Compact(pids)) != 1 { // one in each hierarchy
			return false
		}
		state, err := os.ReadFile(filepath.Join(slice.Dirs[0], "cgroup.events"))
		return err == nil && strings.Contains(string(state), "frozen 0")
	})
}

// Attack: under another grant of theirs somebody runs a process whose environment is mapped from a file system that
// never answers. Reading it would wait for ever, and no residue would be reported any more.
func TestThreatUnreadableEnvironmentDelaysNoReport(t *testing.T) {
	h := newFileMachine(t)
	a := h.startAndLook()
	stem := h.openGrant(a, "root", 300)
	other := h.openGrant(a, "root", 600)
	proc := t.TempDir()
	dir := filepath.Join(proc, "4711")
	if err := errors.Join(os.Mkdir(dir, 0o755), syscall.Mkfifo(filepath.Join(dir, "environ"), 0o600),
		syscall.Mkfifo(filepath.Join(dir, "cmdline"), 0o600)); err != nil {
		t.Fatal(err)
	}
	h.writeFile(filepath.Join(dir, "stat"),
		"4711 (sleep) S 1 4711 4711 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 99999999999 0 0\n",
		0o600)
	h.writeFile(filepath.Join(dir, "status"), "Uid:\t0\t0\t0\t0\n", 0o600)
	h.writeFile(filepath.Join(dir, "cgroup"), "0::/system.slice/"+other.Unit()+"/s-1\n", 0o600)
	hidden := filepath.Join(proc, "4712") // another, in what only looks like a grant's unit
	if err := os.Mkdir(hidden, 0o755); err != nil {
		t.Fatal(err)
	}
	h.writeFile(filepath.Join(hidden, "stat"),
		"4712 (sleep) S 1 4712 4712 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 99999999999 0 0\n", 0o600)
	h.writeFile(filepath.Join(hidden, "status"), "Uid:\t0\t0\t0\t0\n", 0o600)
	h.writeFile(filepath.Join(hidden, "cgroup"), "0::/system.slice/"+stemForTests.Unit()+"\n", 0o600)
	h.writeFile(filepath.Join(hidden, "environ"), fmt.Sprintf("SUDO_UID=%d\x00", aliceUID), 0o600)
	a.residue.Processes.Proc = proc
	reported := make(chan []string, 1)
	go func() { reported <- a.residue.Processes.Left(stem, *a.residue.Baselines[stem]) }()
	select {
	case items := <-reported:
		if len(items) != 1 || !strings.Contains(items[0], "process 4712") {
			t.Errorf("told %q, want the one that is in no grant's unit", items)
		}
	case <-time.After(time.Minute):
		t.Fatal("it waits for the process")
	}
}

// Attack: sudo's refusal contains what the person typed, which differs each time. This would fill the record of all
// brokers.
func TestThreatDifferingRefusalsAreBounded(t *testing.T) {
	m := newMachine(t, brokertest.New(t, nil))
	a := m.startAgent()
	a.sudoRuns.Log.Path = filepath.Join(m.dir, "host", "sudo.json")
	const many = 40
	var entries strings.Builder
	for n := range many {
		fmt.Fprintf(&entries, `{"reject": {"submituser": "alice", "runuser": "nobody", "command": "/usr/bin/printf",
			"reason": "you are not allowed to set the following environment variables: NAME%d"}}`, n)
	}
	if err := os.WriteFile(a.sudoRuns.Log.Path, []byte(entries.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	a.sudoRuns.Poll()
	if n := strings.Count(m.log.String(), "sudo refused"); n < report.MaxRefusals || n >= many {
		t.Errorf("%d of %d refusals told, want %d\n%.2000s", n, many, report.MaxRefusals, m.log)
	}
	before := len(a.Reports.Queue)
	for n := range many {
		a.Reports.Refused("sshd", "erin", "", fmt.Sprint("pid ", n, " is gone"))
	}
	if n := len(a.Reports.Queue) - before; n != report.MaxRefusals {
		t.Errorf("%d of %d refusals told, want %d", n, many, report.MaxRefusals)
	}
}

// Attack: somebody sets the clock beyond a window and back, between two rounds of the loop. The timers have fired, and
// the membership that the agent restores must have timers again: otherwise nothing ends it when the agent is dead.
func TestThreatRestoredMembershipHasTimers(t *testing.T) {
	d := newDeploymentWithGroups(t, nil, "www")
	m := newMachine(t, d)
	m.enforce()
	stem := m.storeDossier(d.Dossier("alice", "web-deploy", "db1", 600, brokertest.Key(t)))
	a := m.startAgent()
	a.reconcile(t.Context())
	m.wantMembers("open", "alice:www")
	m.runTimerCommands(stem)
	if err := m.units.Close(t.Context(), stem); err != nil {
		t.Fatal(err)
	}
	a.reconcile(t.Context())
	m.wantMembers("the clock is right again", "alice:www")
	if !m.units.has(stem) {
		t.Error("she is in the group, and no timer will end it")
	}
}

// Attack: the agent dies after it stored an end and before it ended the grant. The host still reports the end, for
// which the person who revoked the grant waits.
func TestThreatEndTakenBeforeACrashIsReported(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	m.enforce()
	d := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	stem := m.storeDossier(d)
	a := m.startAgent()
	a.reconcile(t.Context())
	m.wantPresent(stem, true)
	if err := a.TakeEnded(d.Request.Hash(), spool.Tombstone{How: "revoke", At: brokertest.Now()}); err != nil {
		t.Fatal(err)
	}
	a = m.restart(a)
	m.wantPresent(stem, false)
	for len(a.Reports.Queue) > 0 {
		if r := <-a.Reports.Queue; r.What == statement.GrantEnded && r.Grant == string(stem.Grant()) {
			return
		}
	}
	t.Error("it is not reported that it ended here")
}

// Attack: a hostile broker names ends of requests that this host never saw, and takes no reports. This removes no other
// report, and the spool does not grow.
func TestThreatInventedEndsFillNoSpool(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	a := m.startAgent()
	a.Reports.MaxWaiting = 20
	for n := range 100 {
		if err := a.TakeEnded(statement.HashOf([]byte{byte(n)}),
			spool.Tombstone{How: "revoke", At: brokertest.Now()}); err != nil {
			t.Fatal(err)
		}
		a.Reports.WriteQueued()
	}
	if n := countFiles(t, m, spool.ReportDir); n == 0 || n > a.Reports.MaxWaiting {
		t.Errorf("%d reports wait, want some and no more than %d", n, a.Reports.MaxWaiting)
	}
	a.MaxEnds = 101
	for range 3 { // nor of requests that it makes up
		d := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "mallory")
		if err := a.TakeDossier(d); err != nil {
			t.Fatal(err)
		}
		err := a.TakeEnded(d.Request.Hash(), spool.Tombstone{How: "revoke", At: brokertest.Now()})
		a.reconcile(t.Context())
		a.Reports.WriteQueued()
		if ends := countFiles(t, m, spool.TombstoneDir); err != nil || ends > a.MaxEnds {
			t.Errorf("%d ends kept, %v", ends, err)
		}
	}
	if n := countFiles(t, m, spool.ReportDir); n > a.Reports.MaxWaiting {
		t.Errorf("%d reports wait", n)
	}
}

// startProcesses starts a session with many processes, all of which ignore SIGTERM.
func startProcesses(t *testing.T, cgroup system.Cgroup, many int) {
	t.Helper()
	c := exec.Command(compileProgram(t,
		fmt.Sprintf("signal(SIGTERM, SIG_IGN); char c; read(0, &c, 1); for (int i = 0; i < %d; i++) if (fork() == 0) "+
			"break; for (;;) pause();", many)))
	in, err := c.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Process.Kill(); _ = c.Wait() })
	if err := errors.Join(moveProcess(cgroup, c.Process.Pid), in.Close()); err != nil {
		t.Fatal(err)
	}
	// each stands in every hierarchy
	waitFor(t, "a crowd", func() bool {
		pids, err := cgroup.PIDs()
		return err == nil &&
			len(pids) > many*len(cgroup.Dirs)
	})
}

// Attack: a session that must end has thousands of processes. Sending a signal to each delays neither its end nor
// another's.
func TestThreatThousandsOfProcessesDelayNoEnd(t *testing.T) {
	x := newGrantHost(t, nil)
	cgroup, _ := x.cgroupOf(x.first.Stem())
	startProcesses(t, cgroup.Child("s-99"), 3000)
	if err := x.TakeEnded(x.first.Request.Hash(), spool.Tombstone{How: "revoke", At: brokertest.Now()}); err != nil {
		t.Fatal(err)
	}
	x.waitPresent(x.first, false)
}

// Attack: more processes than the agent remembers of one grant keep it busy for ever.
func TestThreatRememberedProcessesAreBounded(t *testing.T) {
	h := newFileMachine(t)
	a := h.startAndLook()
	stem := h.openGrant(a, "root", 300)
	cgroup, _ := a.cgroupOf(stem)
	startProcesses(t, cgroup.Child("s-99"), report.MaxSeen+200)
	sampled := make(chan int, 1)
	go func() { a.residue.Processes.Sample(stem, cgroup); sampled <- len(a.residue.Processes.Seen[stem]) }()
	select {
	case n := <-sampled:
		if n != report.MaxSeen {
			t.Errorf("%d are remembered", n)
		}
	case <-time.After(time.Minute):
		t.Error("it looks for ever")
	}
}

// Attack: everybody can mount other terminals in a namespace of their own, with the numbers of other people's
// terminals. The line about alice's window must not appear on those.
func TestThreatTerminalOfAnotherNamespaceGetsNoLine(t *testing.T) {
	u := newCgroupUnits(t)
	unit := openUnit(t, u, stemForTests)
	victim := newTestTerminal(t, nil, "/bin/sleep", "600")
	victim.startReading()
	victimsDevice := victim.device(t)
	path, _ := victimsDevice.Path()
	if err := os.Chown(path, erinUID, -1); err != nil {
		t.Fatal(err)
	}
	dir, ready := t.TempDir(), filepath.Join(t.TempDir(), "ready")
	c := exec.Command(compileProgram(t, fmt.Sprintf(`
		unshare(CLONE_NEWNS); mount("none", "/", 0, MS_REC | MS_PRIVATE, 0); mount("devpts", %q, "devpts", 0, "newinstance,ptmxmode=0666,mode=666");
		int n = -1, no = 0; char name[200];
		while (n != %d) { int fd = open(%q, O_RDWR | O_NOCTTY); if (fd < 0) return 1; ioctl(fd, TIOCGPTN, &n); ioctl(fd, TIOCSPTLCK, &no); }
		snprintf(name, sizeof name, "%%s/%%d", %q, n); setsid(); if (open(name, O_RDWR) < 0) return 2;
		creat(%q, 0600); setuid(%d); for (;;) pause();`, dir, unix.Minor(uint64(victimsDevice)), dir+"/ptmx", dir, ready, aliceUID)))
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Process.Kill(); _ = c.Wait() })
	waitFor(t, "her own terminal", func() bool { _, err := os.Stat(ready); return err == nil })
	if err := moveProcess(unit.Child("s-1"), c.Process.Pid); err != nil {
		t.Fatal(err)
	}
	if m, err := system.ReadStat(c.Process.Pid); err != nil || Device(m.Terminal) != victimsDevice {
		t.Fatalf("her terminal is %v, want %v: %v", m.Terminal, victimsDevice, err)
	}
	NewNotifier((&journalLines{}).logger()).Write([]system.Cgroup{unit}, "1 minute left")
	if err := victimsDevice.Write("all"); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "what was written", func() bool { return strings.Contains(victim.output(), "all") })
	if strings.Contains(victim.output(), "left") {
		t.Errorf("somebody else's terminal shows %q", victim.output())
	}
}

// Attack: a tool of this machine, or what it started, hangs, and the loop with it; or the tool is killed while
// somebody's processes are frozen.
func TestThreatHangingToolIsKilled(t *testing.T) {
	marker := filepath.Join(t.TempDir(), "said")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		_, err := system.Runner{Timeout: system.AgentTimeout}.Run(ctx, "/bin/sh", "-c",
			"trap 'echo >"+marker+"; exit 1' TERM; sleep 120 & echo $! >"+marker+".pid; wait")
		ended <- err
	}()
	var text []byte
	waitFor(t, "the tool's child", func() bool {
		text, _ = os.ReadFile(marker + ".pid")
		return len(text) > 0
	})
	cancel()
	if <-ended == nil {
		t.Error("it ended well")
	}
	started, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(started, syscall.SIGKILL); err != nil {
		t.Errorf("what it started was waited for: %v", err)
	}
	if _, err := os.Stat(marker); err != nil {
		t.Errorf("it could not tidy up: %v", err)
	}
}
