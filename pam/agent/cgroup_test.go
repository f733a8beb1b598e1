package agent

import (
	"context"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/system"
)

// openUnit opens a grant's unit in real cgroups.
func openUnit(t *testing.T, u *hosttest.CgroupUnits, stem broker.Stem) system.Cgroup {
	t.Helper()
	u.Sudoers = t.TempDir()
	cgroup, err := u.Open(t.Context(), system.Window{Stem: stem, Until: 1, Remaining: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	return cgroup
}

// startShell starts a shell in the background; it ends with the test, and so does what it started.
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

func TestSessionIsKilledAlone(t *testing.T) {
	u := hosttest.NewCgroupUnits(t)
	unit := openUnit(t, u, stemForTests)
	one, two := startShell(t, "sleep 600; true"), startShell(t, "sleep 600; true")
	for name, c := range map[string]*exec.Cmd{"s-1": one, "s-2": two} {
		if err := hosttest.MoveProcess(unit.Child(name), c.Process.Pid); err != nil {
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
	hosttest.WaitFor(t, "s-1 removed", unit.Child("s-1").Remove)
	if pids, err := unit.Child("s-2").PIDs(); err != nil || len(pids) == 0 {
		t.Errorf("the other session went too: %v, %v", pids, err)
	}
}

// What forks while the kill walks the tree must not survive it.
func TestProcessesForkedDuringTheKillDie(t *testing.T) {
	for sentence, trees := range map[string]int{"by cgroup.kill and by sweeping": 0,
		"by sweeping the last tree alone": 1} {
		t.Run(sentence, func(t *testing.T) {
			u := hosttest.NewCgroupUnits(t)
			unit := openUnit(t, u, stemForTests)
			if trees == 1 {
				unit.Dirs = unit.Dirs[len(unit.Dirs)-1:] // on a hybrid machine: v1, which has no cgroup.kill
			}
			session := unit.Child("s-1")
			forker := startShell(t, `trap "" TERM HUP; until grep -q s-1 /proc/$$/cgroup; do sleep 0.01; done # nothing is forked outside
				while :; do (setsid sleep 600 &) ; sleep 0.005; done`)
			if err := hosttest.MoveProcess(session, forker.Process.Pid); err != nil {
				t.Fatal(err)
			}
			hosttest.WaitFor(t, "twenty processes", func() bool {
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
			hosttest.WaitFor(t, "the session's cgroup stays empty", session.Remove)
		})
	}
}

func TestDeadProcessIsNotMoved(t *testing.T) {
	u := hosttest.NewCgroupUnits(t)
	unit := openUnit(t, u, stemForTests)
	c := exec.Command("/bin/true")
	if err := c.Run(); err != nil {
		t.Fatal(err)
	}
	if err := hosttest.MoveProcess(unit.Child("s-1"), c.Process.Pid); err == nil {
		t.Error("a dead process was placed")
	}
	if err := hosttest.MoveProcess(system.Cgroup{}, 1); err == nil {
		t.Error("a process was placed nowhere")
	}
}

func TestFindCgroupRefusesOtherPaths(t *testing.T) {
	trees, err := system.Hierarchies("/sys/fs/cgroup")
	if err != nil {
		t.Fatal(err)
	}
	for _, group := range []string{"", "/", "/..", "/a/../..", "system.slice/x", "/system.slice//x",
		"/no-such-group-anywhere"} {
		if p, err := system.FindCgroup(trees, group); err == nil {
			t.Errorf("%q is %v", group, p)
		}
	}
}
