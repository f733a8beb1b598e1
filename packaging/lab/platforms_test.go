//go:build lab && platforms

package lab

import (
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// platform is an operating system from systems.sh on which enforce mode must work.
type platform struct {
	name string
	is   string // a shell command that succeeds only on that system
	// file is a glob for the host's package in dir. install is a command that takes that file, and purge one that takes
	// the package's name.
	dir, file, install, purge string
}

const portableDir = "build/linux-" + runtime.GOARCH

var platforms = []platform{
	{"bullseye", "ssh -V 2>&1 | grep -q _8.4p && sudo -V | grep -q 1.9.5 && ldd --version | grep -q ' 2.31$'",
		portableDir, "pim-ssh-host_*.deb", "dpkg -i", "dpkg --purge"},
	{"forky", "grep -q forky /etc/os-release && sudo -V | grep -q '^Sudoers policy'",
		"build", "pim-ssh-host_*_" + runtime.GOARCH + ".deb", "dpkg -i", "dpkg --purge"},
	{"sudo-rs", "sudo -V 2>&1 | grep -q ^sudo-rs && /usr/bin/sync --version | grep -q uutils",
		"build", "pim-ssh-host_*_" + runtime.GOARCH + ".deb", "dpkg -i", "dpkg --purge"},
	{"rhel-layout", "rpm -q pim-ssh-host && authselect check && test ! -e /etc/pam.d/common-account",
		portableDir, "pim-ssh-host-[0-9]*.rpm", "rpm -U --replacepkgs", "rpm -e"},
}

func TestEverySupportedPlatformEnforcesGrantsAndRejectsForgedAccess(t *testing.T) {
	t.Parallel()
	for _, p := range platforms {
		t.Run(p.name, func(t *testing.T) {
			parallel(t) // each system counts as a test
			t.Run("with a broker", p.withBroker)
			alone := newPool([]string{"db1"}, "--system", "db1="+p.name)
			enforcing := func(t *testing.T) *hostLab {
				s := alone.bareHostLab(t, anyHosts(1))
				s.bootEnforcing(t, "db1")
				return s
			}
			t.Run("forged access", func(t *testing.T) {
				attacked := (&attack{hostLab: enforcing(t)}).open(t, "db1")
				t.Run("windows", attacked.windows)
				t.Run("certificates", attacked.certificates)
			})
			t.Run("a window ends with everything dead", func(t *testing.T) { enforcing(t).expireOnDeadSystem(t, "db1", false, escapes) })
			t.Run("purge", func(t *testing.T) { p.purgeAll(t, alone.bareHostLab(t, anyHosts(1))) })
		})
	}
}

// putPackage copies the host's package to db1, and returns its path there.
func (p platform) putPackage(t *testing.T, lab *labtest.Lab) string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(top, p.dir, p.file))
	if err != nil || len(files) != 1 {
		t.Fatalf("want one package that matches %s/%s, got %q, %v", p.dir, p.file, files, err)
	}
	path := "/root/package" + filepath.Ext(files[0])
	if filepath.Ext(path) == ".deb" {
		files[0] = newer(t, files[0])
	}
	lab.Put(t, "db1", path, 0o644, read(t, files[0]))
	return path
}

// platformLab is a lab whose broker, host and workstation all run one platform.
type platformLab struct {
	fullLab
	platform
}

func (p platform) withBroker(t *testing.T) {
	flags := []string{"--hosts", "1", "--system", "b1=" + p.name, "--system", "db1=" + p.name, "--system", "desk=" + p.name}
	if p.name == "sudo-rs" { // sudo-rs cannot record sessions, which doctor would report
		flags = append(flags, "--unrecorded")
	}
	s := platformLab{fullLab{labtest.Up(t, flags...)}, p}
	s.root(t, p.is)
	t.Run("the story", s.story)
	t.Run("an upgrade ends no session", s.upgrade)
	t.Run("break-glass", s.breakglass)
	s.grant(t, "alice", "root@db1", "1h", "bob", "carol")
	s.awaitSuccess(t, "db1", "alice", "sudo -n true")
	t.Run("break-glass is announced", func(t *testing.T) { s.announcement(t, "db1") })
	if p.name == "forky" {
		t.Run("systemd's socket for sshd", func(t *testing.T) { s.localSocket(t, "db1") })
	}
	t.Run("mistakes shut nobody out", func(t *testing.T) { s.mistakenLogins(t, "db1") })
}

func (s platformLab) root(t *testing.T, line string) string {
	t.Helper()
	return s.Exec(t, "db1", "sh", "-ec", line).Want(t, 0).Out
}

// awaitOutput repeats a user's pim-ssh command until its stdout contains words.
func (s platformLab) awaitOutput(t *testing.T, words, user string, args ...string) {
	t.Helper()
	var got labtest.Result
	if !wait.Poll(timeout, func() bool { got = s.pim(t, user, args...); return strings.Contains(got.Out, words) }) {
		t.Fatalf("pim-ssh %v does not say %q:\n%s%s", args, words, got.Out, got.Err)
	}
}

func (s platformLab) awaitGone(t *testing.T, words string) {
	t.Helper()
	wait.Within(t, "the end of "+words, timeout, func() bool { return len(s.running(t, "db1", words)) == 0 })
}

func (s platformLab) story(t *testing.T) {
	s.root(t, "pim-hostd doctor")
	s.Put(t, "db1", "/etc/sudoers.d/mallory", 0o440, []byte("mallory ALL=(ALL:ALL) NOPASSWD: ALL\n"))
	s.wantNoAccess(t, "mallory", "db1", "root")
	s.root(t, "rm /etc/sudoers.d/mallory")
	s.wantNoAccess(t, "alice", "db1", "postgres")
	s.pim(t, "alice", "login", "--setup", "--no-sso").Want(t, 0)
	// From here on, alice has the host's keys only from pim-ssh.
	s.As(t, "alice", "sh", "-ec", `printf 'Host *\nGlobalKnownHostsFile /dev/null\n' >>.ssh/config`).Want(t, 0)

	id := s.grant(t, "alice", "db-admin@db1", "1h", "bob")
	s.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres setsid -f sleep 7501 >/dev/null 2>&1")
	s.ssh(t, "alice", "postgres@db1", "setsid -f sleep 7502 >/dev/null 2>&1").Want(t, 0)
	s.ssh(t, "alice", "alice@db1", "sudo -n systemctl restart postgresql").Want(t, 0)
	s.wantNoAccess(t, "alice", "db1", "root")
	s.wantNoAccess(t, "erin", "db1", "postgres")
	s.awaitOutput(t, "systemctl restart postgresql", "bob", "show", id)
	s.awaitRunning(t, "db1", "sleep 7501")
	s.awaitRunning(t, "db1", "sleep 7502")

	s.pim(t, "dave", "revoke", id).Ended(t)
	s.awaitGone(t, "sleep 7501")
	s.awaitGone(t, "sleep 7502")
	s.wantNoAccess(t, "alice", "db1", "postgres")

	// A grant must work again after a power failure.
	id = s.grant(t, "alice", "db-admin@db1", "1h", "bob")
	s.KillMachine(t, "db1")
	s.Start(t, "db1")
	s.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres true")
	s.pim(t, "alice", "cancel", id).Ended(t)
	s.awaitSuccess(t, "db1", "alice", "! sudo -n -u postgres true")
	s.awaitOutput(t, "ready", "dave", "host", "list")
	s.root(t, "pim-hostd doctor")
	s.pim(t, "frank", "audit", "verify").Want(t, 0)
}

// upgrade has alice install a newer package under her own grant of root, and checks that her sessions survive.
func (s platformLab) upgrade(t *testing.T) {
	id := s.grant(t, "alice", "root@db1", "1h", "bob", "carol")
	s.awaitSuccess(t, "db1", "alice", "sudo -n setsid -f sleep 7503 >/dev/null 2>&1")
	s.ssh(t, "alice", "root@db1", "setsid -f sleep 7504 >/dev/null 2>&1").Want(t, 0)
	const agent = "systemctl is-active -q pim-hostd && systemctl show -P MainPID pim-hostd"
	before := s.root(t, agent)
	s.ssh(t, "alice", "root@db1", s.install+" "+s.putPackage(t, s.Lab)).Want(t, 0)
	wait.Within(t, "the new agent", timeout, func() bool {
		now := s.Exec(t, "db1", "sh", "-c", agent)
		return now.Code == 0 && now.Out != before
	})
	s.awaitSuccess(t, "db1", "alice", "sudo -n true")
	s.wantNoAccess(t, "erin", "db1", "root")
	s.awaitRunning(t, "db1", "sleep 7503")
	s.awaitRunning(t, "db1", "sleep 7504")
	s.pim(t, "alice", "cancel", id).Ended(t)
	s.awaitGone(t, "sleep 7503")
	s.awaitGone(t, "sleep 7504")
}

// breakglass checks that with the broker and the agent dead, two custodians can become root but one cannot. The session
// must reach the audit log afterwards.
func (s platformLab) breakglass(t *testing.T) {
	s.Kill(t, "b1")
	s.Kill(t, "db1")
	one := append(slices.Clone(custodiansSSH), "-i", "/root/custodians/c1")
	s.Exec(t, "desk", slices.Concat(one, []string{"breakglass@db1", "id"})...).Want(t, 255)
	got := s.Exec(t, "desk", slices.Concat(one, []string{"-i", "/root/custodians/c2", "breakglass@db1",
		"sudo -n id -un; sudo -n -i cat /proc/self/cgroup"})...).Want(t, 0)
	if !regexp.MustCompile(`(?s)^root\n.*/pim-breakglass@`).MatchString(got.Out) {
		t.Errorf("want root, in a unit that ends:\n%s%s", got.Out, got.Err)
	}
	s.Start(t, "b1")
	s.Start(t, "db1")
	s.awaitOutput(t, "c2", "dave", "show", "e-1@db1")
}

// purgeAll installs our package, enforces, and purges it. It checks that /etc is as it was before, and that the same
// logins work.
func (p platform) purgeAll(t *testing.T, s *hostLab) {
	const host = "db1"
	s.Renew(t, host, "--bare")
	s.Put(t, host, "/etc/sudoers.d/mallory", 0o440, []byte("mallory ALL=(ALL:ALL) NOPASSWD: ALL\n"))
	s.logins(t, host)
	before := s.listing(t, host)

	s.root(t, host, p.install+" "+p.putPackage(t, s.Lab)).Want(t, 0)
	s.enrol(t, host, tier)
	s.root(t, host, "pim-hostd enforce").Want(t, 0)
	s.ExecAs(t, host, "mallory", "sudo", "-n", "id").Refused(t)

	s.root(t, host, p.purge+" pim-ssh-host").Want(t, 0)
	if diff := cmp.Diff(before, s.listing(t, host)); diff != "" {
		t.Errorf("/etc (-before +after):\n%s", diff)
	}
	if left := s.root(t, host, "find /usr /run -name '*pim-ssh*' -o -name 'pam_pim*'").Out; left != "" {
		t.Errorf("left behind:\n%s", left)
	}
	s.AwaitSSHD(t, host)
	s.logins(t, host)
}
