//go:build root

package system

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/packaging/test/wait"
)

// newCgroup makes a real cgroup, and removes it with its sessions after the test.
func newCgroup(t *testing.T) Cgroup {
	t.Helper()
	trees, err := Hierarchies("/sys/fs/cgroup")
	if err != nil {
		t.Fatal(err)
	}
	var c Cgroup
	for _, tree := range trees {
		c.Dirs = append(c.Dirs, fmt.Sprintf("%s/pim-test-%d-%d", tree, os.Getpid(), time.Now().UnixNano()))
	}
	if err := c.Make(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Kill(context.Background()); err != nil {
			t.Error(err)
		}
		for _, name := range c.SessionNames() {
			wait.For(t, name+" removed", c.Child(name).Remove)
		}
		wait.For(t, "the cgroup removed", c.Remove)
	})
	return c
}

// startShell runs a shell command in the background. The shell and its children are killed when the test ends.
func startShell(t *testing.T, line string) *exec.Cmd {
	t.Helper()
	c := exec.Command("/bin/sh", "-c", line)
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() { _ = c.Wait(); close(done) }()
	t.Cleanup(func() { _ = syscall.Kill(-c.Process.Pid, syscall.SIGKILL); <-done })
	return c
}

func TestKillingSessionCgroupSparesOtherSessions(t *testing.T) {
	unit := newCgroup(t)
	one := startShell(t, "sleep 600; true")
	two := startShell(t, "sleep 600; true")
	for name, c := range map[string]*exec.Cmd{"s-1": one, "s-2": two} {
		if err := moveProcess(unit.Child(name), c.Process.Pid); err != nil {
			t.Fatal(err)
		}
	}
	if unit.Child("s-1").Remove() {
		t.Error("a cgroup with a process in it was removed")
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := unit.Child("s-1").Kill(ctx); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "s-1 removed", unit.Child("s-1").Remove)
	if pids, err := unit.Child("s-2").PIDs(); err != nil || len(pids) == 0 {
		t.Errorf("the other session went too: %v, %v", pids, err)
	}
}

// What forks while the kill walks the tree must not survive it.
func TestProcessesForkedDuringTheKillDie(t *testing.T) {
	for sentence, trees := range map[string]int{"by cgroup.kill and by sweeping": 0,
		"by sweeping the last tree alone": 1} {
		t.Run(sentence, func(t *testing.T) {
			unit := newCgroup(t)
			if trees == 1 {
				unit.Dirs = unit.Dirs[len(unit.Dirs)-1:] // on a hybrid machine: v1, which has no cgroup.kill
			}
			session := unit.Child("s-1")
			forker := startShell(t, `trap "" TERM HUP; until grep -q s-1 /proc/$$/cgroup; do sleep 0.01; done # nothing is forked outside
				while :; do (setsid sleep 600 &) ; sleep 0.005; done`)
			if err := moveProcess(session, forker.Process.Pid); err != nil {
				t.Fatal(err)
			}
			wait.For(t, "twenty processes", func() bool {
				pids, err := session.PIDs()
				return err == nil && len(pids) > 20
			})
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			start := time.Now()
			if err := unit.Kill(ctx); err != nil {
				t.Fatal(err)
			}
			t.Logf("killed in %v", time.Since(start).Round(time.Millisecond))
			if pids, err := unit.PIDs(); err != nil || len(pids) != 0 {
				t.Errorf("alive: %v, %v", pids, err)
			}
			wait.For(t, "the session's cgroup stays empty", session.Remove)
		})
	}
}

// hopper is a Perl program whose child joins a cgroup, and then keeps changing its pid by forking and exiting. The
// argument is the path of cgroup.procs. The first process stays outside the cgroup and reaps.
const hopper = `if (fork) { 1 while wait > 0; exit }
	open(my $procs, ">", $ARGV[0]) or die $!; print $procs 0; close($procs) or die $!;
	$| = 1; print "in\n"; fork and exit while 1`

// Linux 5.10 has no cgroup.kill. A process that forks and exits without end is never where a list of pids saw it.
func TestProcessThatKeepsChangingItsPidDiesWithoutCgroupKill(t *testing.T) {
	unit := newCgroup(t)
	dir := unit.Dirs[slices.IndexFunc(unit.Dirs, func(dir string) bool {
		_, err := os.Stat(dir + "/cgroup.freeze")
		return err == nil
	})]
	runtime.LockOSThread() // for good: the thread ends with the test, and so do its mounts and the hopper
	c := exec.CommandContext(t.Context(), "perl", "-e", hopper, dir+"/cgroup.procs")
	c.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
	out, err := c.StdoutPipe()
	if err := errors.Join(err, c.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Wait() })
	_, err = out.Read(make([]byte, 1))
	if err := errors.Join(err, syscall.Unshare(syscall.CLONE_NEWNS)); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		t.Fatal(err)
	}
	err = syscall.Mount(os.DevNull, dir+"/cgroup.kill", "", syscall.MS_BIND, "")
	if err != nil && !errors.Is(err, syscall.ENOENT) {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if err := unit.Kill(ctx); err != nil {
		t.Fatal(err)
	}
	if frozen, err := os.ReadFile(dir + "/cgroup.freeze"); string(frozen) != "0\n" {
		t.Errorf("cgroup.freeze is %q afterwards: %v", frozen, err)
	}
	wait.For(t, "the cgroup stays empty", func() bool {
		events, _ := os.ReadFile(dir + "/cgroup.events")
		return strings.Contains(string(events), "populated 0")
	})
}

func TestDeadProcessIsNotMoved(t *testing.T) {
	unit := newCgroup(t)
	c := exec.Command("/bin/true")
	if err := c.Run(); err != nil {
		t.Fatal(err)
	}
	if err := moveProcess(unit.Child("s-1"), c.Process.Pid); err == nil {
		t.Error("a dead process was placed")
	}
	if err := moveProcess(Cgroup{}, 1); err == nil {
		t.Error("a process was placed nowhere")
	}
}

func TestCgroupOperationsApplyToEveryHierarchy(t *testing.T) {
	one := t.TempDir() + "/s-1"
	two := t.TempDir() + "/s-1"
	both := Cgroup{[]string{one, two}}
	must(t, both.Make())
	if !both.Remove() {
		t.Error("an empty cgroup stays")
	}
	must(t, errors.Join(both.Make(), both.Add(noProcess)))
	if pids, err := both.PIDs(); err != nil || len(pids) != 2 {
		t.Errorf("%v, %v", pids, err)
	}
}

func TestMovingOrSignallingACgroupAffectsOnlyItsOwnProcesses(t *testing.T) {
	unit := newCgroup(t)
	from := unit.Child("s-1")
	to := unit.Child("s-2")
	opened, err := from.Open()
	must(t, err)
	defer opened.Close()
	inside := exec.CommandContext(t.Context(), "sleep", "600")
	outside := exec.CommandContext(t.Context(),
		"sleep", "600")
	must(t, errors.Join(inside.Start(), outside.Start()))
	pid := inside.Process.Pid
	must(t, opened.Add(pid))
	if opened.Empty() {
		t.Error("it is empty with a process")
	}
	must(t, errors.Join(from.MoveAllTo(to), to.Add(noProcess)))
	if found := ProcessesIn(to, plainCgroup(t, fmt.Sprintln(noProcess))); !opened.Empty() || len(found) != 1 ||
		found[pid].Parent != os.Getpid() {
		t.Errorf("after the move: %+v", found)
	}

	before, _ := os.ReadDir("/proc/self/fd")
	to.Signal([]int{pid, pid, outside.Process.Pid, noProcess}, syscall.SIGKILL)
	if after, _ := os.ReadDir("/proc/self/fd"); len(after) > len(before) {
		t.Error("a descriptor stays open")
	}
	for cmd, want := range map[*exec.Cmd]string{inside: "signal: killed", outside: "signal: terminated"} {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		if err := cmd.Wait(); fmt.Sprint(err) != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}

	old := plainCgroup(t, "") // before Linux 5.14 the file is missing, and a cgroup refuses to create it
	must(t, errors.Join(os.Symlink(to.Dirs[0]+"/missing", old.Dirs[0]+"/cgroup.kill"), old.Kill(t.Context())))
}

func TestGrantOfProcessComesFromItsCgroup(t *testing.T) {
	stem := broker.Stem(strings.Repeat("a", 26))
	unit := newCgroup(t).Child(stem.Unit())
	t.Cleanup(func() {
		wait.For(t, "the unit removed", func() bool { return unit.Child("s-7").Remove() && unit.Remove() })
	})
	pid := startShell(t, "exec sleep 600").Process.Pid
	if got, _, err := GrantOfProcess(pid); got != "" || err != nil {
		t.Errorf("outside: %q, %v", got, err)
	}
	must(t, errors.Join(unit.Make(), moveProcess(unit.Child("s-7"), pid)))
	if got, session, err := GrantOfProcess(pid); got != stem || session != "s-7" || err != nil {
		t.Errorf("inside: %q, %q, %v", got, session, err)
	}
	if _, _, err := GrantOfProcess(noProcess); err == nil {
		t.Error("a process that has exited is in no unit")
	}
}
