//go:build lab && slow

package lab

import (
	"fmt"
	"io/fs"
	mathrand "math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/packaging/test/wait"
)

func TestLabTeardownLeavesNothingBehind(t *testing.T) {
	parallel(t)
	up := []string{"up", "--bare", "--brokers", "0", "--hosts", "1"}
	cases := map[string]func(t *testing.T, lab func(args ...string) *exec.Cmd){
		"down alone": func(t *testing.T, lab func(args ...string) *exec.Cmd) {
			mustRun(t, lab("down"))
		},
		"up twice, which changes nothing, then a machine off, one cut, commands running, and down": func(t *testing.T,
			lab func(args ...string) *exec.Cmd) {
			mustRun(t, lab("up", "--bare", "--brokers", "0"))
			before := mustRun(t, lab("status", "-o", "json"))
			output := mustRun(t, lab("up", "--bare", "--hosts", "3"))
			if !strings.Contains(output, "already up") || mustRun(t, lab("status", "-o", "json")) != before {
				t.Errorf("the second up said %q", output)
			}
			mustRun(t, lab("kill", "web1", "--machine"))
			mustRun(t, lab("cut", "db1"))
			background := lab("exec", "db1", "--", "sh", "-c", "setsid sleep 1000 & trap '' TERM HUP INT; sleep 1000")
			if err := background.Start(); err != nil {
				t.Fatal(err)
			}
			mustRun(t, lab("down"))
			if err := background.Wait(); err == nil {
				t.Error("a command outlived its machine")
			}
		},
		"down while a machine has no free pids and waits for a hung disk": func(t *testing.T,
			lab func(args ...string) *exec.Cmd) {
			mustRun(t, lab(up...))
			mustRun(t, lab("disks", "db1"))
			mustRun(t, lab("break", "db1", "/tmp:full", "/:read-only", "/var:hung"))
			for _, file := range []string{"/tmp/new", "/new"} {
				if lab("exec", "db1", "--", "cp", "/etc/passwd", file).Run() == nil {
					t.Errorf("%s can be written", file)
				}
			}
			writer := lab("exec", "db1", "--", "touch", "/var/new")
			if err := writer.Start(); err != nil {
				t.Fatal(err)
			}
			mustRun(t, lab("break", "db1", "memory:64", "pids:0"))
			if lab("as", "alice", "--", "ssh", "db1", "true").Run() == nil {
				t.Error("a login starts")
			}
			mustRun(t, lab("down"))
			if err := writer.Wait(); err == nil {
				t.Error("/var can be written")
			}
		},
		"up that cannot succeed": func(t *testing.T, lab func(args ...string) *exec.Cmd) {
			if out, err := lab("up", "--bare", "--hybrid", "db7").CombinedOutput(); err == nil {
				t.Errorf("up succeeded:\n%s", out)
			}
		},
		"kill -9 in the middle of up, then down": func(t *testing.T, lab func(args ...string) *exec.Cmd) {
			for _, after := range interruptTimes(t, 9) {
				interrupt(t, lab(up...), after, syscall.SIGKILL)
				mustRun(t, lab("down"))
			}
		},
		"kill -9 in the middle of up, then up again": func(t *testing.T, lab func(args ...string) *exec.Cmd) {
			interrupt(t, lab(up...), 400*time.Millisecond, syscall.SIGKILL)
			mustRun(t, lab(up...))
			mustRun(t, lab("exec", "db1", "--", "true"))
			mustRun(t, lab("down"))
		},
		"down while another up is under way": func(t *testing.T, lab func(args ...string) *exec.Cmd) {
			coming := lab(up...)
			if err := coming.Start(); err != nil {
				t.Fatal(err)
			}
			wait.Within(t, "up at work", time.Minute, func() bool {
				return len(processes(t, fmt.Sprintf("trace%d/up", os.Getpid()))) > 0
			})
			mustRun(t, lab("down"))
			if err := coming.Wait(); err == nil {
				t.Error("up says it succeeded")
			}
		},
	}
	for _, after := range interruptTimes(t, 10) {
		cases[fmt.Sprintf("Ctrl-C %v into up", after)] = func(t *testing.T, lab func(args ...string) *exec.Cmd) {
			if code := interrupt(t, lab(up...), after, syscall.SIGINT); code == 0 {
				t.Error("up says it succeeded")
			}
		}
	}
	for what, live := range cases {
		t.Run(what, func(t *testing.T) {
			name := fmt.Sprintf("trace%d", os.Getpid())
			lab := func(args ...string) *exec.Cmd {
				// As a terminal's foreground job, also when this test is a background job, which ignores interrupts.
				cmd := exec.Command("env", append([]string{"--default-signal=INT", "./lab"}, args...)...)
				cmd.Env = append(os.Environ(), "LAB="+name)
				cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
				return cmd
			}
			t.Cleanup(func() { _ = lab("down").Run() })
			before := leftBehind(t, name)
			live(t, lab)
			var diff string
			if !wait.Poll(time.Minute, func() bool {
				diff = cmp.Diff(before, leftBehind(t, name))
				return diff == ""
			}) {
				t.Errorf("what is there (-before +after):\n%s", diff)
			}
		})
	}
}

// interruptTimes returns one random element of upTimes, or all of them under `make soak`.
func interruptTimes(t *testing.T, stream uint64) []time.Duration {
	if soak.On {
		return upTimes
	}
	return []time.Duration{upTimes[mathrand.New(mathrand.NewPCG(randomSeed(t), stream)).IntN(len(upTimes))]}
}

// interrupt starts cmd, signals its process group after a while and returns its exit code.
func interrupt(t *testing.T, cmd *exec.Cmd, after time.Duration, signal syscall.Signal) int {
	t.Helper()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer time.AfterFunc(after, func() { _ = syscall.Kill(-cmd.Process.Pid, signal) }).Stop()
	_ = cmd.Wait()
	return cmd.ProcessState.ExitCode()
}

func mustRun(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v failed: %v\n%s", cmd.Args, err, out)
	}
	return string(out)
}

// leftBehind lists, by kind, the resources that the named lab could leave behind, such as mounts and cgroups. It
// excludes those of other labs.
func leftBehind(t *testing.T, name string) map[string][]string {
	t.Helper()
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		t.Fatal(err)
	}
	return map[string][]string{
		"mounts":    strings.Split(string(mounts), "\n"),
		"links":     listNames(t, "/sys/class/net"),
		"netns":     listNames(t, "/run/netns"),
		"cgroups":   listTree(t, "/sys/fs/cgroup", name),
		"run":       listTree(t, "/run", name),
		"processes": processes(t, name),
		"disks": slices.DeleteFunc(strings.Split(mustRun(t, exec.Command("losetup", "--list")), "\n"),
			func(line string) bool { return !strings.Contains(line, "/"+name+".") }),
	}
}

func listNames(t *testing.T, dir string) []string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	var found []string
	for _, entry := range entries {
		found = append(found, entry.Name())
	}
	return found
}

// otherTests matches the cgroups that tests of the packages agent and pamtest may create at the same time.
var otherTests = regexp.MustCompile(`/(pim-test-|pamtest-|pim-g-)`)

// foreign reports whether a path belongs to something other than a lab. A lab's cgroups are below pim-lab, and any that
// systemd-nspawn leaves behind are in a slice or a scope.
func foreign(path string) bool {
	inside, is := strings.CutPrefix(path, "/sys/fs/cgroup/")
	inside = strings.TrimPrefix(strings.TrimPrefix(inside, "unified/"), "systemd/")
	top, _, _ := strings.Cut(inside, "/")
	return otherTests.MatchString(path) || (is && top != "pim-lab" && !strings.Contains(top, "."))
}

// listTree lists the directories under dir, and under /run also the files. It skips those of labs other than the named
// one.
func listTree(t *testing.T, dir, name string) []string {
	t.Helper()
	var found []string
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case os.IsNotExist(err): // somebody else removed it during the walk
			return nil
		case err != nil:
			return err
		case strings.Contains(path, "/pim-lab") && !strings.Contains(path, "/pim-lab/"+name), foreign(path):
			return nil
		case entry.IsDir() || dir == "/run":
			found = append(found, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}
