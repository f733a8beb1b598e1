//go:build root

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/protocol/recording"
	"pim-ssh/packaging/test/wait"
)

const outOfResources = "the host may be out of processes, memory or file descriptors\n"

// limitPIDs creates a cgroup that allows at most the given number of processes and threads, and returns its directory.
func limitPIDs(t *testing.T, most int) string {
	t.Helper()
	parent := "/sys/fs/cgroup/pids"
	if _, err := os.Stat(parent); err != nil {
		parent = filepath.Dir(parent)
		_, err := os.Stat(parent + "/cgroup.procs") // if this is not a cgroup, the write below would create a plain file
		check(t, err)
		check(t, os.WriteFile(parent+"/cgroup.subtree_control", []byte("+pids"), 0))
	}
	dir, err := os.MkdirTemp(parent, "pim-record-test")
	check(t, err)
	t.Cleanup(func() { wait.For(t, "the cgroup to be empty", func() bool { return os.Remove(dir) == nil }) })
	check(t, os.WriteFile(dir+"/pids.max", fmt.Append(nil, most), 0))
	return dir
}

func enter(cgroup string) string { return "echo $$ >" + cgroup + "/cgroup.procs" }

// limitedLogin returns a command that starts the recorder as sshd would, after running the shell command limit.
func (d *workDir) limitedLogin(t *testing.T, limit, flags, command string) *exec.Cmd {
	cmd := d.command(t, "sh", "-ec", limit+"; exec ../pim-record login --socket record.sock "+flags)
	cmd.Env = []string{"PATH=/usr/bin:/bin", "SHELL=/bin/sh", "HOME=/hidden", "PIM_SSH_HOME=/real", "_FISH_WARNED_data=1",
		"SSH_ORIGINAL_COMMAND=" + command}
	return cmd
}

// Each limit stops the recorder at another step, or not at all.
func TestLoginThatRunsOutOfResourcesNeverGoesUnrecordedSilently(t *testing.T) {
	limits := map[string]func(*testing.T) string{}
	for _, n := range []int{1, 2, 5, 12, 20, 24, 28, 32, 64} {
		limits[fmt.Sprint(n, " pids")] = func(t *testing.T) string { return enter(limitPIDs(t, n)) }
	}
	for _, limit := range []string{"-n 4", "-n 5", "-n 6", "-n 8", "-n 10", "-n 13", "-n 16", "-n 18", "-v 60000", "-v 500000", "-d 45000"} {
		limits["ulimit "+limit] = func(*testing.T) string { return "ulimit " + limit }
	}
	const command, ran = `read line; echo $line $HOME $PIM_SSH_HOME$SSH_ORIGINAL_COMMAND$_FISH_WARNED_data; exit 3`, "input /real\n"
	for name, limit := range limits {
		for _, flags := range []string{"", "--required"} {
			t.Run(name+flags, func(t *testing.T) {
				d := newWorkDir(t)
				cmd := d.limitedLogin(t, limit(t), flags, command)
				cmd.Stdin = strings.NewReader("input\n")
				out, _ := cmd.CombinedOutput()
				got := string(out)
				code := cmd.ProcessState.ExitCode()
				if flags != "" && code == 125 && strings.Count(got, "\n") == 1 && name != "64 pids" &&
					strings.HasPrefix(got, "pim-ssh: refused: the role requires session recording, and ") {
					return
				}
				if got != ran || code != 3 {
					t.Fatalf("exit code %d: %.500q", code, got)
				}
				wait.For(t, "a recording, or the report that there is none", func() bool {
					return d.newest().text(recording.KindOutput) == ran || (flags == "" && name != "64 pids" && d.unrecorded.Load())
				})
			})
		}
	}
}

func TestSFTPWorksWithoutARecorder(t *testing.T) {
	d := newWorkDir(t)
	cmd := d.limitedLogin(t, enter(limitPIDs(t, 2)), "", "internal-sftp -Q requests")
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "opendir\n") {
		t.Errorf("%v: %.500q", err, out)
	}
}

func TestRecorderSurvivesWhenPIDsRunOutLater(t *testing.T) {
	d := newWorkDir(t)
	cgroup := limitPIDs(t, 100)
	cmd := d.limitedLogin(t, enter(cgroup), "--required", "echo 1 >"+cgroup+"/pids.max; exec tee /dev/stderr")
	input := strings.Repeat("a line of input\n", 1<<20)
	var out, errs strings.Builder
	cmd.Stdin = strings.NewReader(input)
	cmd.Stdout = &out
	cmd.Stderr = &errs
	if err := cmd.Run(); err != nil || out.String() != input || errs.String() != input {
		t.Errorf("%v: %q", err, errs.String()[max(0, errs.Len()-300):])
	}
}

func TestRecorderCrashPrintsOneLineAndDoesNotRerunCommand(t *testing.T) {
	d := newWorkDir(t)
	out, _ := d.limitedLogin(t, "true", "", "echo once >>runs; kill -ABRT $PPID; exec sleep 1").CombinedOutput()
	if string(out) != "pim-ssh: session ended: pim-record was killed or has crashed; log in again\n" || d.get("runs") != "once\n" {
		t.Errorf("the command ran %q, and the user saw %.500q", d.get("runs"), out)
	}
}

func TestSudoThatRunsOutOfPIDsIsRefusedOnlyIfRecordingIsRequired(t *testing.T) {
	for argument, want := range map[string]string{
		"":         "ran\n",
		"required": "pim-ssh: refused: the role requires session recording, and recording cannot start: pim-record did not start; " + outOfResources,
	} {
		t.Run(argument, func(t *testing.T) {
			s := newSudoer(t, argument, logSettings)
			cgroup := limitPIDs(t, 5)
			cmd := s.sh(t, `echo $$ >&7; exec sudo echo ran`)
			procs, err := os.OpenFile(cgroup+"/cgroup.procs", os.O_WRONLY, 0)
			check(t, err)
			defer procs.Close()
			cmd.ExtraFiles = []*os.File{4: procs}
			out, _ := cmd.CombinedOutput()
			if got, _, _ := strings.Cut(string(out), "sudo: "); got != want { // sudo adds that PAM refused
				t.Errorf("got %.500q", out)
			}
		})
	}
}
