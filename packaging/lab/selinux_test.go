//go:build lab && platforms

package lab

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// selinuxHost is db1 as a virtual machine, with Debian's kernel and SELinux policy. Our package has loaded its policy
// module.
type selinuxHost struct {
	fullLab
	vm   *virtualMachine
	seen int // how many bytes of the console the method denials has read
}

// A host that observes boots with SELinux enforcing, and goes from there to enforce, a grant and break-glass. The test
// does not run in parallel: the emulated machine needs a whole core.
func TestGrantsAndBreakGlassWorkWithSELinuxEnforcing(t *testing.T) {
	s := &selinuxHost{fullLab: fullLab{labtest.Up(t, "--hosts", "1", "--system", "db1=selinux")}}
	s.savePolicies(t)
	s.revise(t, "    accounts: [postgres]\n", "    accounts: [postgres]\n    groups: [www-data]\n")
	s.pim(t, "dave", "block", "mallory", "--why", t.Name()).Want(t, 0)
	s.Exec(t, "db1", "pim-hostd", "observe").Want(t, 0)
	s.vm = bootVirtual(t, s.Lab, "db1")

	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"SELinux enforces, sshd is confined, and the agent's trial of enforce works", s.confined},
		{"enforce waits for the module and its labels", s.enforce},
		{"a grant gives its login, sudo and group", s.grantWorks},
		{"it gives sudo to a confined user", s.confinedSudo},
		{"a blocked key is refused", s.blockedKey},
		{"without the module the login is refused, and own accounts and sudo work", s.withoutModule},
		{"custodians, and root at the console, enter with the agent dead", s.custodiansEnter},
		{"the window ends with the agent dead", s.windowEnds},
	} {
		t.Run(step.name, func(t *testing.T) {
			step.run(t)
			if denied := s.denials(t); denied != "" {
				t.Errorf("SELinux denied:\n%s", denied)
			}
		})
		if t.Failed() {
			t.Fatal(s.vm.root(t, "journalctl -q -n 40 --no-pager").Out)
		}
	}
}

// savePolicies saves the compiled SELinux policy with and without our module, for loadPolicy. Switching with semodule
// would take minutes under emulation.
func (s *selinuxHost) savePolicies(t *testing.T) {
	tree, err := os.ReadFile(filepath.Join("/run/pim-lab", s.Name(), "tree-selinux"))
	if err != nil {
		t.Fatal(err)
	}
	files, _ := filepath.Glob(strings.TrimSpace(string(tree)) + "/etc/selinux/default/policy/policy.*")
	if len(files) != 1 {
		t.Fatalf("policies of the tree: %q", files)
	}
	without, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	s.Put(t, "db1", "/root/policy-without", 0o600, without)
	s.Exec(t, "db1", "sh", "-c", "cp /etc/selinux/default/policy/policy.* /root/policy-with").Want(t, 0)
}

func (s *selinuxHost) loadPolicy(t *testing.T, name string) {
	t.Helper()
	s.vm.root(t, "cp /root/policy-"+name+" /etc/selinux/default/policy/policy.* && load_policy").Want(t, 0)
}

var (
	// ourDenial matches an SELinux denial that names one of our files or programs, or comes from a domain in which our
	// code runs.
	ourDenial = regexp.MustCompile(
		`(avc: +denied|op=security_).*(pim|userdb|(scontext|oldcontext)=\w+:\w+:(sshd|local_login|\w+_sudo|init|initrc|unconfined)_t)`)
	// debiansDenial matches the denials that Debian's sshd gets even without pim-ssh.
	debiansDenial = regexp.MustCompile(`name="wtmp.db"|name="postgresql"`)
)

// denials returns the SELinux denials that concern pim-ssh since the last call.
func (s *selinuxHost) denials(t *testing.T) string {
	console := s.vm.read(t, "console")
	console = console[s.seen : strings.LastIndex(console, "\n")+1]
	s.seen += len(console)
	return strings.Join(slices.DeleteFunc(slices.Collect(strings.Lines(console)), func(line string) bool {
		return !ourDenial.MatchString(line) || debiansDenial.MatchString(line)
	}), "")
}

// eventually repeats a command until its stdout matches the regular expression want. Under emulation, the agent may
// answer too late on any one try.
func eventually(t *testing.T, want string, run func() labtest.Result) {
	t.Helper()
	var got labtest.Result
	if !wait.Poll(emulated, func() bool {
		got = run()
		return regexp.MustCompile(want).MatchString(got.Out)
	}) {
		t.Fatalf("want %s, got exit code %d\n%s%s", want, got.Code, got.Out, got.Err)
	}
}

func (s *selinuxHost) wantSSH(t *testing.T, user, destination, line, want string) {
	t.Helper()
	eventually(t, want, func() labtest.Result { return s.ssh(t, user, destination, line) })
}

func (s *selinuxHost) wantRoot(t *testing.T, line, want string) {
	t.Helper()
	eventually(t, want, func() labtest.Result { return s.vm.root(t, line) })
}

func (s *selinuxHost) confined(t *testing.T) {
	s.wantRoot(t, "getenforce; cat /proc/$(</run/sshd.pid)/attr/current", `^Enforcing\nsystem_u:system_r:sshd_t:`)
	// The unit fails if there is a finding.
	s.wantRoot(t, "journalctl -q -o cat -u pim-hostd-holes; sleep 2", `Finished .* --trial`)
}

func (s *selinuxHost) grantWorks(t *testing.T) {
	s.grant(t, "alice", "db-admin@db1", "1h", "bob")
	s.wantRoot(t, "ls /run/pim-ssh/sudoers.d", `g-`)
	s.wantSSH(t, "alice", "postgres@db1", `cat /proc/self/cgroup; test -O "$TMUX_TMPDIR" && echo tmux`, `/pim-g-.*\ntmux\n`)
	s.wantSSH(t, "alice", "db1", "id -Gn; sudo -n -u postgres id -un", `www-data\npostgres\n`)
}

func (s *selinuxHost) confinedSudo(t *testing.T) {
	const logins = "/etc/selinux/default/seusers"
	s.vm.root(t, "echo alice:staff_u:s0 >>"+logins).Want(t, 0)
	s.wantSSH(t, "alice", "db1", "sudo -n -u postgres id", `\(postgres\).* context=staff_u:staff_r:staff_t:`)
	s.vm.root(t, "sed -i /^alice:/d "+logins).Want(t, 0)
	eventually(t, `sudo ran: /usr/bin/id for postgres`, func() labtest.Result { return s.pim(t, "frank", "audit", "list") })
}

func (s *selinuxHost) blockedKey(t *testing.T) {
	s.ssh(t, "mallory", "db1", "true").Want(t, 255)
	s.wantRoot(t, "journalctl -q -o cat -t sshd-session", `refused: the login as mallory .* used a blocked key`)
}

func (s *selinuxHost) withoutModule(t *testing.T) {
	s.loadPolicy(t, "without")
	s.ssh(t, "alice", "postgres@db1", "true").Want(t, 255)
	eventually(t, `"principals.sock".* scontext=\S+:sshd_t:.* permissive=0`, func() labtest.Result {
		return labtest.Result{Out: s.vm.read(t, "console")}
	})
	s.wantSSH(t, "bob", "db1", "id -un", `^bob\n`)
	s.wantRoot(t, "pim-hostd doctor --holes -o json", `"selinux_module"`)
	s.wantRoot(t, "setpriv --reuid=alice --regid=alice --init-groups sudo -n -u postgres id -un", `^postgres`)
	s.loadPolicy(t, "with")
	s.denials(t)
}

func (s *selinuxHost) wantRefusal(t *testing.T, hint string) {
	t.Helper()
	if got := s.vm.root(t, "pim-hostd enforce").Want(t, 1); !strings.Contains(got.Out, hint) {
		t.Errorf("enforce does not say %q:\n%s", hint, got.Out)
	}
	s.vm.root(t, "test ! -e /var/lib/pim-ssh/enforcing").Want(t, 0)
}

func (s *selinuxHost) enforce(t *testing.T) {
	s.loadPolicy(t, "without")
	s.wantRefusal(t, "module.sh load")
	s.loadPolicy(t, "with")
	s.denials(t)
	s.vm.root(t, "chcon -t lib_t /usr/lib/pim-ssh/enter").Want(t, 0)
	s.wantRefusal(t, "module.sh label")
	s.vm.root(t, "/usr/share/pim-ssh/selinux/module.sh label").Want(t, 0)
	s.vm.root(t, "pim-hostd enforce").Want(t, 0)
	const written = "/etc/{ssh,sudoers.d,pam.d,passwd,shadow,group,cron.deny,at.deny,systemd/system} /var/lib/pim-ssh /run/pim-ssh"
	if wrong := s.vm.root(t, "restorecon -Rnvi "+written).Want(t, 0).Out; wrong != "" {
		t.Errorf("files have other types than the policy gives them:\n%s", wrong)
	}
}

func (s *selinuxHost) custodiansEnter(t *testing.T) {
	s.wantSSH(t, "alice", "postgres@db1", "setsid -f sleep 7701 </dev/null >/dev/null 2>&1 && echo started", `started`)
	s.wantSSH(t, "alice", "db1", "sudo -n -u postgres setsid -f sleep 7702 </dev/null >/dev/null 2>&1 && echo started", `started`)
	s.vm.root(t, "systemctl -q mask --runtime pim-hostd.service; systemctl kill -s KILL pim-hostd.service; "+
		"systemctl stop pim-hostd.socket 'pim-hostd*.service'; ! pgrep -x pim-hostd").Want(t, 0)
	eventually(t, `uid=0\(root\).*\n.*/pim-breakglass@[1-9]`, func() labtest.Result {
		return s.Exec(t, "desk", append(slices.Clone(custodiansSSH), "-i", "/root/custodians/c1", "-i", "/root/custodians/c2",
			"breakglass@db1", "sudo -n id; cat /proc/self/cgroup")...)
	})
	s.wantRoot(t, "ls /var/lib/pim-ssh/entries; cat /var/lib/pim-ssh/recordings/00/00/01/log", `(?s)\.left.*/usr/bin/id`)
	s.vm.logInAgain(t)
	s.wantRoot(t, "cat /var/lib/pim-ssh/entries/*", `service: login`)
}

// windowEnds checks that grants expire, by setting the clock past their end. A short grant might expire before the
// emulated machine has used it.
func (s *selinuxHost) windowEnds(t *testing.T) {
	const left = "pgrep -a -f '^sleep 770'; ls /run/pim-ssh/sudoers.d /run/userdb; echo end"
	s.wantRoot(t, left, `(?s)7701.*7702.*\ng-.*membership`)
	s.vm.root(t, "date -s '+1 hour'").Want(t, 0)
	s.wantRoot(t, left, `^/run/pim-ssh/sudoers.d:\n\n/run/userdb:\nend$`)
}
