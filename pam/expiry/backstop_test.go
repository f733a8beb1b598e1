//go:build root

package expiry

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/system"
)

// backstopUnit is a real cgroup whose main process is the backstop. It has one session, which only SIGKILL can end.
type backstopUnit struct {
	t         *testing.T
	timerFile string
	session   system.Cgroup
}

func newBackstopUnit(t *testing.T, hasCgroupKill bool) backstopUnit {
	trees, err := system.Hierarchies("/sys/fs/cgroup")
	if err != nil {
		t.Fatal(err)
	}
	var unit system.Cgroup
	for _, tree := range trees {
		unit.Dirs = append(unit.Dirs, fmt.Sprintf("%s/pim-test-%d-%s", tree, os.Getpid(), strings.ReplaceAll(t.Name(), "/", "-")))
	}
	u := backstopUnit{t: t, timerFile: filepath.Join(t.TempDir(), "last.timer"), session: unit.Child("s-1")}
	if err := errors.Join(unit.Make(), u.session.Make()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { u.await("the cgroups to go", func() bool { return u.session.Remove() && unit.Remove() }) })
	dirs := unit.Dirs
	if !hasCgroupKill {
		dirs = withoutCgroupKill(t, dirs)
	}
	line := Systemd{Sleep: "/usr/bin/sleep"}.backstopCommand(u.timerFile, dirs)
	backstop := exec.Command(line[0], line[1:]...)
	backstop.Env = backstopEnvironment
	backstop.Stdin = bytes.NewReader(backstopScript)
	u.start(backstop, unit)
	u.start(exec.Command("/bin/sh", "-c", "trap '' HUP TERM; exec sleep 600"), u.session)
	return u
}

// withoutCgroupKill simulates Linux 5.10, which has no cgroup.kill. It returns directories with links to the other
// files of these cgroups.
func withoutCgroupKill(t *testing.T, dirs []string) (copies []string) {
	for _, dir := range dirs {
		links := t.TempDir()
		err := os.Mkdir(links+"/s-1", 0o700)
		for _, file := range []string{"/cgroup.procs", "/s-1/cgroup.procs", "/s-1/cgroup.freeze"} {
			err = errors.Join(err, os.Symlink(dir+file, links+file))
		}
		if err != nil {
			t.Fatal(err)
		}
		copies = append(copies, links)
	}
	return copies
}

func (u backstopUnit) start(c *exec.Cmd, in system.Cgroup) {
	if err := c.Start(); err != nil {
		u.t.Fatal(err)
	}
	u.t.Cleanup(func() {
		_ = c.Process.Kill()
		_ = c.Wait()
	})
	if err := in.Add(c.Process.Pid); err != nil {
		u.t.Fatal(err)
	}
}

// showTimers lets the backstop read the timer's file once for each duration in timesLeft, and returns the last expiry
// time. Afterwards the file is missing. The file is a FIFO, so that the test knows when the backstop reads it.
func (u backstopUnit) showTimers(timesLeft ...time.Duration) (end time.Time) {
	u.t.Helper()
	err := unix.Mkfifo(u.timerFile, 0o600)
	for i := 0; err == nil && i < len(timesLeft); i++ {
		var file *os.File
		u.await("the backstop to read the timer's file", func() bool {
			// This fails until the backstop opens the file.
			file, _ = os.OpenFile(u.timerFile, os.O_WRONLY|unix.O_NONBLOCK, 0)
			return file != nil
		})
		end = time.Now().Add(timesLeft[i])
		_, err = fmt.Fprintf(file, "[Timer]\nOnCalendar=%s UTC\nOnStartupSec=1h\n", end.UTC().Format(time.DateTime))
		err = errors.Join(err, os.Remove(u.timerFile))
		if i+1 < len(timesLeft) {
			err = errors.Join(err, unix.Mkfifo(u.timerFile, 0o600))
		}
		err = errors.Join(err, file.Close())
	}
	if err != nil {
		u.t.Fatal(err)
	}
	return end
}

func (u backstopUnit) await(what string, done func() bool) {
	u.t.Helper()
	wait.For(u.t, what, done)
}

func TestFallbackProcessKillsAGrantsUnitIfItsExpiryTimerIsOverdue(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name          string
		hasCgroupKill bool
		timesLeft     []time.Duration
	}{
		{"extended", true, []time.Duration{0, 2 * time.Second}},
		{"shortened", true, []time.Duration{time.Hour, -time.Minute}},
		{"without cgroup.kill", false, []time.Duration{-time.Minute}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			u := newBackstopUnit(t, c.hasCgroupKill)
			end := u.showTimers(c.timesLeft...)
			u.await("the session to be killed", func() bool {
				pids, err := u.session.PIDs()
				return err == nil && len(pids) == 0
			})
			if early := time.Until(end.Add(backstopPause * time.Second)); early > 0 {
				t.Errorf("the session was killed %v too early", early)
			}
		})
	}
}

func TestStoppingAGrantsUnitSendsSIGTERMBeforeExpiryAndSIGKILLAfter(t *testing.T) {
	for left, want := range map[time.Duration]string{time.Hour: "signal: terminated", 0: "signal: killed"} {
		dir := t.TempDir()
		job := exec.Command("sleep", "600")
		must(t, job.Start())
		ended := make(chan error)
		go func() { ended <- job.Wait() }()
		end := time.Now().Add(left).UTC().Format(time.DateTime)
		must(t, os.WriteFile(dir+"/timer", []byte("OnCalendar="+end+" UTC\n"), 0o600))
		must(t, os.WriteFile(dir+"/cgroup.procs", fmt.Appendln(nil, job.Process.Pid), 0o600))
		line := Systemd{}.backstopCommand(dir+"/timer", []string{dir})
		stop := exec.Command(line[0], line[1:]...)
		stop.Env = append([]string{"SERVICE_RESULT=success"}, backstopEnvironment...)
		stop.Stdin = bytes.NewReader(backstopScript)
		err := stop.Run()
		_ = job.Process.Kill() // as systemd does next
		got := <-ended
		if err != nil || fmt.Sprint(got) != want {
			t.Errorf("%v before the end: %v, want %s; the script: %v", left, got, want, err)
		}
	}
}
