//go:build lab && platforms

package lab

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/labtest"
)

// imageHost is the host db1, configured by one of the scripts in testdata/images.
type imageHost struct {
	*hostLab
	etc, access string   // the listing of /etc, and who had access, before our package was installed
	login       []string // the ssh command, without a destination, that uses alice's grant
}

// bootImage boots db1 with the given system, runs a script from testdata/images on it, and installs our package. The
// policy has custodians and one role, db-admin.
func bootImage(t *testing.T, system, script string) *imageHost {
	s := &imageHost{hostLab: newPool([]string{"db1"}, "--system", "db1="+system).bareHostLab(t, anyHosts(1))}
	_, listed := s.custodians(t, 2)
	doc := s.deployment.NextPolicy(func(doc *policy.Document) {
		doc.Breakglass = &policy.Breakglass{Needed: 2, Custodians: listed, Longest: 3600, Delay: 3600}
		maps.DeleteFunc(doc.Roles, func(name statement.RoleName, _ policy.Role) bool { return name != "db-admin" })
	})
	doc.V = doc.MinVersion()
	s.deployment.AdoptPolicy(s.deployment.SignPolicy(doc, "dave", "frank"))
	s.Renew(t, "db1", "--bare")
	s.run(t, string(read(t, "testdata/images/"+script)))
	s.etc = s.listing(t, "db1")
	s.access = s.hostLab.access(t, "db1")
	s.Put(t, "db1", "/root/package.deb", 0o644, read(t, packages(t)["pim-ssh-host"]))
	s.run(t, "umask 027; dpkg -i /root/package.deb")
	return s
}

func (s *imageHost) run(t *testing.T, line string) string {
	t.Helper()
	return s.Exec(t, "db1", "sh", "-ec", line).Want(t, 0).Out
}

// checkResult is the output of pim-hostd check -o json.
type checkResult struct {
	CanEnforce         bool `json:"can_enforce"`
	Policy             uint64
	Findings, Warnings []finding
	Changes            []struct{ Kind, Where, What string }
}

// writtenSinceStamp is a shell command that lists the files and directories changed since /srv/stamp was touched. It
// skips those of systemd and the journal, and the time of /run/pim-ssh itself, where check tries a PAM stack.
const writtenSinceStamp = `find /etc /usr /var /run /tmp /dev/shm /root /home \( -path /var/log/journal -o -path /run/log \
	-o -path /run/systemd -o -path /run/user -o -path /run/host \) -prune -o ! -path /run/pim-ssh -cnewer /srv/stamp -print`

// check runs `pim-hostd check` and returns its result. The test fails unless it exits with code, prints words, and
// changes nothing on the host.
func (s *imageHost) check(t *testing.T, code int, words ...string) (v checkResult) {
	t.Helper()
	// logind unmounts /run/user/UID ten seconds after a logout.
	const state = "grep -v /run/user/ /proc/1/mounts; systemctl show -P MainPID ssh; journalctl -q -o cat _PID=1 | grep -c ^Reload || true"
	before := s.run(t, "touch /srv/stamp; "+state)
	got := s.root(t, "db1", "pim-hostd check -o json").Want(t, code)
	if diff := s.run(t, writtenSinceStamp) + cmp.Diff(before, s.run(t, state)); diff != "" {
		t.Errorf("check changed the host:\n%s", diff)
	}
	if err := json.Unmarshal([]byte(got.Out), &v); err != nil || v.CanEnforce != (code == 0) ||
		v.CanEnforce != (len(v.Findings) == 0) || strings.Contains(got.Out, ":null") {
		t.Fatalf("pim-hostd check printed an invalid or inconsistent result: %v: %s", err, got.Out)
	}
	wantWords(t, got.Out, words...)
	return v
}

// enrolAccepting enrols the host with the given findings accepted in host.yaml. It does not start the agent.
func (s *imageHost) enrolAccepting(t *testing.T, findings string) {
	s.Put(t, "db1", "/etc/pim-ssh/host.yaml", 0o600, []byte(noBrokerConfig+"accept: ["+findings+"]\n"))
	s.Put(t, "db1", "/root/token", 0o600, s.deployment.HostToken("db1", tier))
	s.run(t, "umask 027; pim-hostd enrol /root/token")
}

// enforce runs `pim-hostd enforce`, and checks that it changes exactly the files that `pim-hostd check` announced. It
// then gives alice a grant, and returns the output of enforce.
func (s *imageHost) enforce(t *testing.T) string {
	v := s.check(t, 0)
	var named []string
	for _, c := range v.Changes {
		if strings.HasPrefix(c.Kind, "file_") && !strings.HasSuffix(c.Where, "-") { // skip backups such as /etc/passwd-
			named = append(named, c.Where)
		}
	}
	s.run(t, "systemctl enable --now pim-hostd.socket pim-hostd.service")
	// /etc/mtab lists the mounts, which change when logind unmounts /run/user/UID.
	const files = `find /etc ! -type d ! -name '*-' ! -name mtab -exec sh -c 'cksum "$@" 2>/dev/null' - {} + || true`
	before := strings.Split(s.run(t, files), "\n")
	said := s.run(t, "umask 027; pim-hostd enforce")
	var changed []string
	for _, line := range strings.Split(s.run(t, files), "\n") {
		if !slices.Contains(before, line) {
			changed = append(changed, strings.Fields(line)[2])
		}
	}
	slices.Sort(named)
	slices.Sort(changed)
	if diff := cmp.Diff(named, changed); diff != "" || v.Policy == 0 {
		t.Errorf("policy revision %d (-check +enforce):\n%s", v.Policy, diff)
	}
	key := newKey(t)
	d := s.deployment.Dossier("alice", "db-admin", "db1", 3600, key, "bob")
	s.addGrantProof(t, "db1", d)
	s.login = append([]string{"ssh"}, s.putKey(t, "desk", "grant", key, s.deployment.Certificate(d, key, nil))...)
	return said
}

// works checks that ssh and sudo work under the grant, that break-glass works, and that doctor has no unexpected
// finding. It also calls kept for the test's own checks. It then repeats all of this after a power failure.
func (s *imageHost) works(t *testing.T, kept func(*testing.T)) {
	round := func(t *testing.T) {
		s.AwaitSSHD(t, "db1")
		s.awaitSudo(t, "db1")
		wantWords(t, s.As(t, "alice", append(s.login, "postgres@db1", "cat /proc/self/cgroup")...).Want(t, 0).Out, "/pim-g-")
		wantWords(t, s.As(t, "alice", sshLine("db1", "sudo -n -iu postgres cat /proc/self/cgroup")...).Want(t, 0).Out, "/pim-g-")
		wantWords(t, s.Exec(t, "desk", append(s.custodianSSH("db1", "c1", "c2"),
			"sudo -n id -un; sudo -n -i cat /proc/self/cgroup")...).Want(t, 0).Out, "root\n", "/pim-breakglass@")
		s.As(t, "alice", sshLine("postgres@db1", "true")...).Want(t, 255)
		kept(t)
		for _, f := range parseDoctor(t, s.root(t, "db1", "pim-hostd doctor -o json")).Findings {
			if !slices.Contains(withoutBrokers, f.ID) {
				t.Errorf("doctor finds %+v", f)
			}
		}
	}
	t.Run("enforcing", round)
	s.KillMachine(t, "db1")
	s.Start(t, "db1")
	t.Run("after a reboot", round)
}

// purge purges our package, and checks that /etc and every account's access are as they were before it was installed.
func (s *imageHost) purge(t *testing.T) {
	s.run(t, "cp /usr/sbin/pim-hostd /root; dpkg --purge pim-ssh-host")
	wantWords(t, s.root(t, "db1", "/root/pim-hostd check").Want(t, 1).Err, "requires the package pim-ssh-host")
	if diff := cmp.Diff(s.etc, s.listing(t, "db1")) + cmp.Diff(s.access, s.hostLab.access(t, "db1")); diff != "" {
		t.Errorf("-before +after:\n%s", diff)
	}
	s.AwaitSSHD(t, "db1")
}

func TestEnforcementWorksOnACISHardenedImage(t *testing.T) {
	parallel(t)
	s := bootImage(t, "trixie", "cis.sh")
	s.check(t, 0, `"policy":0`, "/etc/pam.d/common-account", "a sudo rule for mallory",
		"AllowGroups sshusers is overridden for the account breakglass")
	wantWords(t, s.ExecAs(t, "db1", "alice", "/usr/sbin/pim-hostd", "check").Want(t, 1).Err, "run it as root")
	s.root(t, "db1", "pim-hostd check -o yaml").Want(t, 2)
	const theirs = "cat /etc/pam.d/common-* | grep -v pam_pim.so | sed /pam_succeed_if/s/success=2/success=1/"
	stacks := s.run(t, theirs)
	s.run(t, "pim-hostd observe; grep -q pam_pim.so /etc/pam.d/common-account")
	s.enrolAccepting(t, "")
	s.run(t, "gpasswd -d postgres sshusers")
	s.check(t, 0, "grants cannot be used to log in as postgres: sshd's AllowGroups")
	s.run(t, "gpasswd -a postgres sshusers")
	s.enforce(t)
	wantWords(t, s.run(t, "pim-hostd check"), "already enforces grants")

	s.works(t, func(t *testing.T) {
		if diff := cmp.Diff(stacks, s.run(t, theirs)); diff != "" {
			t.Errorf("the administrator's PAM lines:\n%s", diff)
		}
		for _, account := range []string{"root", "postgres", "alice"} {
			wantWords(t, s.run(t, "sshd -T -C user="+account), "permitrootlogin no\n", "maxauthtries 4\n",
				"disableforwarding yes\n", "logingracetime 60\n", "allowgroups sshusers\n", "denyusers nobody\n",
				"banner /etc/issue.net\n")
		}
		s.As(t, "erin", sshLine("db1", "true")...).Want(t, 255)
		s.run(t, `test -z "$(find /etc/ssh/sshd_config* -type f -perm /077)"; test ! -e /etc/cron.deny
			findmnt -no OPTIONS /tmp | grep -q noexec`)
		s.ExecAs(t, "db1", "mallory", "crontab", "-r").Refused(t)
		// Her line still jumps over pam_systemd.
		s.As(t, "mallory", sshLine("db1", `test -z "$XDG_SESSION_ID"`)...).Want(t, 0)
		s.As(t, "alice", sshLine("db1", `test -n "$XDG_SESSION_ID"`)...).Want(t, 0)
		wantWords(t, s.ExecAs(t, "db1", "mallory", "sh", "-c", "for i in 1 2 3 4; do echo | sudo -S id; done 2>&1").Out,
			"pim-ssh sudo COMMAND")
		if n := s.run(t, "faillock --user mallory | grep -c ' V$' || true"); n != "0\n" {
			t.Errorf("sudo without a grant counts as a wrong password: %s", n)
		}
		wantWords(t, s.run(t, "cat /var/log/sudo.log"), "mallory : ", "alice : ", "breakglass : ")
	})

	s.purge(t)
	s.ExecAs(t, "db1", "mallory", "sh", "-c", "echo Long-enough-4-quality | sudo -S true").Want(t, 0)
	s.ExecAs(t, "db1", "mallory", "sh", "-c", "echo wrong | sudo -kS true").Want(t, 1)
	s.run(t, "faillock --user mallory | grep -q ' V$'")
}

func TestEnforcementWorksOnAnImageWithEC2InstanceConnect(t *testing.T) {
	parallel(t)
	s := bootImage(t, "bookworm", "ec2.sh")
	connect := func(line string) labtest.Result { return s.As(t, "alice", sshLine("admin@db1", line)...) }
	s.AwaitSSHD(t, "db1")
	connect("sudo -n true").Want(t, 0)

	const weak, unit = "/etc/systemd/system/service.d/weak.conf", "/usr/lib/systemd/system/ssh.service.d/ec2-instance-connect.conf"
	s.Put(t, "db1", weak, 0o644, []byte("[Service]\nKillMode=process\n"))
	s.check(t, 1, "weak.conf: KillMode=process")
	wantWords(t, s.root(t, "db1", "pim-hostd check").Want(t, 1).Out, "  try: ", "cannot enforce")
	s.run(t, "rm "+weak+"; sed -i 's/%%u %%f/-u %%u -f %%f/' "+unit+"; systemctl daemon-reload; systemctl restart ssh")
	s.check(t, 0, "-u %u -f %f is overridden for")
	s.run(t, "sed -i 's/-u %%u -f %%f/%%u %%f/' "+unit+"; systemctl daemon-reload; systemctl restart ssh")
	s.AwaitSSHD(t, "db1")
	s.check(t, 0, "a sudo rule for admin", "root has no password on this host")
	s.enrolAccepting(t, "console_closed root")
	wantWords(t, s.enforce(t), "sshd's command line: AuthorizedKeysCommand ")

	s.works(t, func(t *testing.T) {
		connect("true").Want(t, 0)
		connect("sudo -n true").Want(t, 1)
		s.As(t, "alice", sshLine("root@db1", "true")...).Want(t, 255) // the stand-in offers her key for each account
		// Another package's script leaves our lines as they are.
		s.run(t, `DEBIAN_FRONTEND=noninteractive pam-auth-update --package
			test "$(cat /etc/pam.d/common-account /etc/pam.d/common-session | grep -c pam_pim.so)" = 3`)
	})

	s.purge(t)
	connect("sudo -n true").Want(t, 0)
}
