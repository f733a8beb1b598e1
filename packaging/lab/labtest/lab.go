package labtest

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"pim-ssh/packaging/test/testcache"
	"pim-ssh/packaging/test/wait"
)

// Lab is a set of running machines: the brokers b1, b2 and so on, the hosts db1, web1, h3 and so on, and the users'
// workstation, desk.
type Lab struct {
	name   string // passed to the lab program as $LAB, to select this lab
	shells shells
}

var count atomic.Int32

// Up boots a new lab for one test, and stops the test if that fails. The flags are passed to `lab up`, for example
// "--brokers", "0". The lab is taken down when the test ends, even if the test binary is killed or panics.
func Up(t testing.TB, flags ...string) *Lab {
	t.Helper()
	l, stopGuard := boot(t, flags)
	l.downAtEnd(t, stopGuard)
	return l
}

// UpFrom is like Up, but takes the lab program and the pim-ssh packages from the source tree at source, such as that of
// an earlier release.
func UpFrom(t testing.TB, source string, flags ...string) *Lab {
	t.Helper()
	l := newLab()
	l.downAtEnd(t, l.guard(t))
	up := exec.Command(filepath.Join(source, "packaging/lab/lab"), append([]string{"up"}, flags...)...)
	up.Env = append(os.Environ(), "LAB="+l.name, "LAB_PACKAGED=y", "LAB_CACHE=")
	if out, err := up.CombinedOutput(); err != nil {
		t.Fatalf("lab up: %v\n%s", err, out)
	}
	return l
}

func newLab() *Lab { return &Lab{name: fmt.Sprintf("t%d-%d", os.Getpid(), count.Add(1))} }

func (l *Lab) downAtEnd(t testing.TB, stopGuard func()) {
	t.Cleanup(func() {
		if t.Failed() {
			l.logJournals(t)
		}
		l.Do(t, "down")
		stopGuard()
	})
}

// InstallTrees installs the operating systems that are not cached yet, by default Debian 12 and 13. A test that needs a
// system other than Debian 12 should call it before t.Parallel, because installing is many times slower while other
// tests' machines run.
func InstallTrees(t testing.TB, systems ...string) {
	t.Helper()
	if out, err := exec.Command(program(), append([]string{"trees"}, systems...)...).CombinedOutput(); err != nil {
		t.Fatalf("lab trees: %v\n%s", err, out)
	}
}

// boot starts a lab, and a guard process that takes the lab down if the test process dies. Calling stopGuard makes the
// guard take the lab down now, and waits for it to exit.
func boot(t testing.TB, flags []string) (l *Lab, stopGuard func()) {
	t.Helper()
	l = newLab()
	if !slices.Contains(flags, "--bare") {
		if err := packaged(); err != nil {
			t.Fatal(err)
		}
	}
	stopGuard = l.guard(t)
	l.Do(t, append([]string{"up"}, flags...)...)
	return l, stopGuard
}

// packaged runs `make package` once for all labs of this process. It skips that if $LAB_PACKAGED is set, which means
// that the packages are already built.
var packaged = sync.OnceValue(func() error {
	if os.Getenv("LAB_PACKAGED") != "" {
		return nil
	}
	top := filepath.Join(filepath.Dir(program()), "../..")
	cache := cmp.Or(os.Getenv("LAB_CACHE"), filepath.Join(top, ".cache/lab"))
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return err
	}
	out, err := exec.Command("flock", filepath.Join(cache, "build.lock"), "make", "-s", "-C", top,
		"package").CombinedOutput()
	if err != nil {
		return fmt.Errorf("make package: %w\n%s", err, out)
	}
	return os.Setenv("LAB_PACKAGED", "y")
})

// Name returns the lab's name. Another process can use the same machines by setting the environment variable LAB to it.
func (l *Lab) Name() string { return l.name }

// guard starts a process that takes the lab down when the test process exits. The guard notices the exit as EOF on a
// pipe, whose write end only the test process holds.
func (l *Lab) guard(t testing.TB) (stopGuard func()) {
	t.Helper()
	readEnd, writeEnd, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}

	guard := exec.Command("/bin/sh", "-c", `read _; exec "$0" down`, program())
	guard.Env = append(os.Environ(), "LAB="+l.name)
	guard.Stdin = readEnd
	guard.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := guard.Start(); err != nil {
		t.Fatal(err)
	}
	readEnd.Close()

	return func() {
		writeEnd.Close()
		if err := guard.Wait(); err != nil {
			t.Errorf("lab %s: the guard process failed to take the lab down: %v", l.name, err)
		}
	}
}

// Do runs the lab program with args, such as "cut", "db1". It stops the test if the program fails.
func (l *Lab) Do(t testing.TB, args ...string) Result {
	t.Helper()
	return l.run(t, "", args).Want(t, 0)
}

// Cut disconnects a machine from the network.
func (l *Lab) Cut(t testing.TB, machine string) { t.Helper(); l.Do(t, "cut", machine) }

// CutTo silently drops all packets from one machine to another. Packets in the other direction still arrive.
func (l *Lab) CutTo(t testing.TB, from, to string) { t.Helper(); l.Do(t, "cut", from, "--to", to) }

// Heal reconnects a machine. It undoes Cut, and every CutTo from that machine.
func (l *Lab) Heal(t testing.TB, machine string) { t.Helper(); l.Do(t, "heal", machine) }

// Kill kills pim-ssh's daemon on a machine with SIGKILL, and keeps it from restarting until Start is called.
func (l *Lab) Kill(t testing.TB, machine string) { t.Helper(); l.Do(t, "kill", machine) }

// KillMachine switches a machine off as if its power had failed. It stays off until Start is called.
func (l *Lab) KillMachine(t testing.TB, machine string) {
	t.Helper()
	l.closeShells(machine)
	l.Do(t, "kill", machine, "--machine")
}

// PowerOff shuts a machine down cleanly, and returns when it is off.
func (l *Lab) PowerOff(t testing.TB, machine string) {
	t.Helper()
	l.closeShells(machine) // otherwise the shutdown waits 90 seconds for our open shells
	l.Do(t, "poweroff", machine)
}

// Start undoes Kill, KillMachine and PowerOff, and returns when the machine is up.
func (l *Lab) Start(t testing.TB, machine string) { t.Helper(); l.Do(t, "start", machine) }

// AwaitSSHD waits until a machine's sshd answers after a reload, because systemctl returns before sshd is listening
// again. It requires two successful connections in a row, because sshd may accept one last connection before it handles
// the reload signal.
func (l *Lab) AwaitSSHD(t testing.TB, machine string) {
	t.Helper()
	const banner = "read -t 10 </dev/tcp/127.0.0.1/22"
	wait.Within(t, "sshd on "+machine, time.Minute, func() bool {
		return l.Exec(t, machine, "bash", "-c", banner+" && "+banner).Code == 0
	})
}

// As runs a command on the workstation "desk" as a user, with that user's account, keys and ssh-agent.
func (l *Lab) As(t testing.TB, user string, command ...string) Result {
	t.Helper()
	const env = "XDG_RUNTIME_DIR=/run/user/$uid SSH_AUTH_SOCK=/run/lab-agent/%s/socket " +
		"BROWSER=/usr/local/bin/lab-browser"
	return l.inShell(t, "desk", as(user, fmt.Sprintf(env, user), command),
		append([]string{"as", user, "--"}, command...))
}

// Exec runs a command on a machine as root.
func (l *Lab) Exec(t testing.TB, machine string, command ...string) Result {
	t.Helper()
	return l.inShell(t, machine, quoted(command), append([]string{"exec", machine, "--"}, command...))
}

// ExecAs runs a command on a machine as the given account. It switches user directly, without going through PAM.
func (l *Lab) ExecAs(t testing.TB, machine, account string, command ...string) Result {
	t.Helper()
	return l.inShell(t, machine, as(account, "", command),
		append([]string{"exec", machine, "--as", account, "--"}, command...))
}

// Put writes a root-owned file on a running machine, and creates any missing parent directories.
func (l *Lab) Put(t testing.TB, machine, path string, mode os.FileMode, content []byte) {
	t.Helper()
	args := []string{"exec", machine, "--", "install", "-D", "-m", fmt.Sprintf("%04o", mode.Perm()), "/dev/stdin", path}
	l.run(t, string(content), args).Want(t, 0)
}

// Get returns the content of a file on a running machine. It stops the test if the file cannot be read.
func (l *Lab) Get(t testing.TB, machine, path string) []byte {
	t.Helper()
	// Open the shell's pipe again, because an earlier ssh may have left it non-blocking.
	return []byte(l.Exec(t, machine, "dd", "if="+path, "of=/dev/stdout", "bs=64K", "status=none").Want(t, 0).Out)
}

// Journal returns what a systemd unit has logged on a running machine.
func (l *Lab) Journal(t testing.TB, machine, unit string) string {
	t.Helper()
	return l.Exec(t, machine, "journalctl", "-q", "-o", "cat", "--no-pager", "-u", unit).Want(t, 0).Out
}

// Tree returns the path at which the test can access a lab machine's root directory, even while the machine is off.
// File systems that the machine mounts (/run, /tmp, /proc) are not visible there. Absolute symlinks resolve to files of
// the computer that runs the test.
func (l *Lab) Tree(t testing.TB, machine string) string {
	t.Helper()
	holder, err := os.ReadFile(filepath.Join("/run/pim-lab", l.name, "holder"))
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join("/proc", strings.TrimSpace(string(holder)), "root/run/pim-lab", l.name, "disks", machine,
		"root")
}

// Command returns an exec.Cmd that runs the lab program with args. It is for tests that need to connect the command's
// stdin or stdout themselves.
func (l *Lab) Command(args ...string) *exec.Cmd {
	cmd := exec.Command(program(), args...)
	cmd.Env = append(os.Environ(), "LAB="+l.name)
	// Processes that a command leaves in a machine may keep its output open. Do not wait for them.
	cmd.WaitDelay = time.Second
	// Start a new Unix session, so that the command can be killed with all its children. It also gets more CPU time
	// that way, because Linux divides CPU time between sessions. If the commands of all tests shared our session,
	// together they would get no more than a single service in the lab.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd
}

// logJournals calls Explain for every machine except desk, to help debug a failed test.
func (l *Lab) logJournals(t testing.TB) {
	t.Helper()
	machines, err := os.ReadFile(filepath.Join("/run/pim-lab", l.name, "order"))
	if err != nil {
		return // the lab never started
	}
	for machine := range strings.FieldsSeq(string(machines)) {
		if machine != "desk" {
			l.Explain(t, machine)
		}
	}
}

// Explain logs the last 40 journal lines of the broker, the agent and sshd on a machine, to help debug a failed test.
func (l *Lab) Explain(t testing.TB, machine string) {
	t.Helper()
	last := l.Exec(t, machine, "journalctl", "-q", "-n", "40", "--no-pager", "-u", "pim-brokerd", "-u", "pim-hostd",
		"-u", "ssh")
	t.Logf("the end of the journal on %s:\n%s%s", machine, last.Out, last.Err)
}

// program returns the path of the script packaging/lab/lab in the source tree under test.
func program() string {
	top, _ := testcache.Top() // If Top fails, the path is wrong, and the error from running it shows that path.
	return filepath.Join(top, "packaging", "lab", "lab")
}
