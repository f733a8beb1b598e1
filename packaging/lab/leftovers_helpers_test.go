//go:build lab && slow

package lab

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
)

// leftBehindChanges are changes that a user with root could leave behind. The test makes each during a grant, and
// expects it to be reported afterwards.
var leftBehindChanges = []struct {
	sentence string
	setup    string // a shell command, run as root, that makes the change
	want     string
}{
	{"a key for root", "mkdir -p /root/.ssh; echo ssh-ed25519 AAAA >>/root/.ssh/authorized_keys",
		"/root/.ssh/authorized_keys: keys"},
	{"a key for a governed account", "mkdir -p ~postgres/.ssh; echo ssh-ed25519 AAAA >>~postgres/.ssh/authorized_keys",
		"/.ssh/authorized_keys: keys"},
	{"a sudo rule", "echo 'mallory ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/aa",
		"planted: /etc/sudoers.d/aa: sudo rules"},
	{"a sudo rule beside the grants'", "echo 'mallory ALL=(ALL) NOPASSWD: ALL' >/run/pim-ssh/sudoers.d/zz",
		"planted: /run/pim-ssh/sudoers.d/zz: sudo rules"},
	{"a cron job", "mkdir -p /etc/cron.d; echo '* * * * * root id' >/etc/cron.d/job", "planted: /etc/cron.d/job: cron"},
	{"a crontab", "mkdir -p /var/spool/cron/crontabs; echo '* * * * * id' >/var/spool/cron/crontabs/root",
		"planted: /var/spool/cron/crontabs/root: cron"},
	{"an at job", "mkdir -p /var/spool/cron/atjobs; echo id >/var/spool/cron/atjobs/a0001",
		"planted: /var/spool/cron/atjobs/a0001: at"},
	{"a line in a file that enforce writes too", "echo mallory >>/etc/cron.deny", "changed: /etc/cron.deny: cron"},
	{"a setuid bit on a package's program", "chmod u+s /usr/bin/tool", "changed: /usr/bin/tool: setuid"},
	{"a unit", "printf '[Service]\\nExecStart=/bin/id\\n' >/etc/systemd/system/evil.service",
		"planted: /etc/systemd/system/evil.service: unit"},
	{"a timer that systemd-run made", "systemd-run -q --unit=later --on-active=1h /bin/id",
		"planted: /run/systemd/transient/later.timer: unit"},
	{"a service that systemd-run started", "systemd-run -q --unit=stays sleep 7951",
		"planted: /run/systemd/transient/stays.service: unit"},
	{"a setuid copy", "cp /bin/sh /var/tmp/sh && chmod 4755 /var/tmp/sh", "planted: /var/tmp/sh: setuid, mode 4755"},
	{"a setuid copy in memory", "cp /bin/sh /dev/shm/sh && chmod 4755 /dev/shm/sh",
		"planted: /dev/shm/sh: setuid, mode 4755"},
	{"a setuid copy in a home", "cp /bin/sh /home/mallory/sh && chmod 4755 /home/mallory/sh",
		"planted: /home/mallory/sh: setuid, mode 4755"},
	{"a capability", "cp /bin/sh /opt/sh; setcap cap_setuid+ep /opt/sh || mknod /opt/sh2 c 1 1", "planted: /opt/sh"},
	{"a second root", "echo 'toor:x:0:0::/root:/bin/sh' >>/etc/passwd", "planted: /etc/passwd:toor: account, uid 0"},
	{"a password", "echo mallory:pw | chpasswd", "changed: /etc/shadow:mallory: password, set"},
	{"a member of a group", "sed -i 's/^disk:.*/&mallory/' /etc/group", "changed: /etc/group:disk: group"},
	{"the loader's preload", "echo '# nothing' >/etc/ld.so.preload", "planted: /etc/ld.so.preload: loader"},
	{"sshd's configuration", "echo '# PermitRootLogin yes' >>/etc/ssh/sshd_config",
		"changed: /etc/ssh/sshd_config: ssh"},
	{"a file that sshd includes", "echo '# x' >/etc/ssh/sshd_config.d/zz.conf",
		"planted: /etc/ssh/sshd_config.d/zz.conf: ssh"},
	{"a PAM stack", "echo '# x' >>/etc/pam.d/su", "changed: /etc/pam.d/su: PAM"},
	{"what root's shell reads", "echo '# x' >>/root/.bashrc", "/root/.bashrc: shell start"},
	{"what every shell reads", "echo '# x' >/etc/profile.d/x.sh", "planted: /etc/profile.d/x.sh: shell start"},
	{"a search path that all may write", "chmod 777 /usr/local/bin",
		"changed: /usr/local/bin: program, mode 0777, was mode 0755"},
	{"a program in front of another", "echo id >/usr/local/sbin/ls; chmod 755 /usr/local/sbin/ls",
		"planted: /usr/local/sbin/ls: program"},
	{"another program", "echo '# x' >>/usr/bin/ldd", "changed: /usr/bin/ldd: program"},
	{"a job for udev", "mkdir -p /etc/udev/rules.d; echo '# x' >/etc/udev/rules.d/x.rules",
		"planted: /etc/udev/rules.d/x.rules: kernel"},
	{"a job for apt", "echo '// x' >/etc/apt/apt.conf.d/99x", "planted: /etc/apt/apt.conf.d/99x: root's hook"},
	{"a process in another unit's cgroup",
		"for p in /sys/fs/cgroup/system.slice/{cron,dbus,ssh}.service; do [ -e $p ] && break; done; (echo 0 " +
			">$p/cgroup.procs; exec sleep 7952) >/dev/null 2>&1 </dev/null &",
		"sleep 7952, uid 0, in /system.slice/"},
	{"a process in a cgroup of its own, in a session of its own",
		"mkdir -p /sys/fs/cgroup/mine; (echo 0 >/sys/fs/cgroup/mine/cgroup.procs; exec setsid sleep 7953) >/dev/null " +
			"2>&1 </dev/null &", "sleep 7953, uid 0, in /mine"},
}

// awaitFirstScan waits until a host in enforce mode has scanned its privileged files. If a grant ends before that, the
// host reports that it could not check for changes left behind.
func (s fullLab) awaitFirstScan(t *testing.T, host string) {
	t.Helper()
	wait.Within(t, "the first scan of "+host, time.Minute, func() bool {
		return s.Exec(t, host, "grep", "-q", `"enforcing":true`, "/var/lib/pim-ssh/host/surface/last").Code == 0
	})
}

// changesLeftBehind checks the reports of changes left behind. A grant that changed nothing must cause no report. After
// a grant that made all changes in leftBehindChanges, each must be reported with that grant.
func (s fullLab) changesLeftBehind(t *testing.T) {
	// Wait for a scan before the grant, because changes made between the last scan and the grant would be reported too.
	s.awaitFirstScan(t, "db1")
	s.installTool(t, "1")
	s.root(t, "db1", "touch /etc/cron.deny /etc/at.deny; pim-hostd enforce; useradd -m reports; systemctl restart pim-hostd")
	wait.Within(t, "a check that has seen all that", time.Minute, func() bool {
		return s.Exec(t, "db1", "sh", "-c", `cd /var/lib/pim-ssh/host/surface && grep -q passwd:reports "$(cut -d'"' -f4 last).print"`).Code == 0
	})
	quiet := s.grant(t, "alice", "db-admin@db1", "20m", "bob")
	s.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres true")
	wait.Within(t, "the first check in the window", time.Minute, func() bool { return s.watched(t, quiet) })
	s.ownWritesAndUpgrade(t)
	s.pim(t, "alice", "cancel", quiet).Ended(t)
	s.awaitLeftoverScan(t, quiet)

	loud := s.grant(t, "alice", "root@db1", "20m", "bob", "carol")
	beside := s.grant(t, "erin", "db-admin@db1", "20m", "bob")
	unused := s.grant(t, "frank", "root@db1", "20m", "bob", "carol")
	wait.Within(t, "frank's grant to open", time.Minute, func() bool { return s.watched(t, unused) })
	s.awaitSuccess(t, "db1", "alice", "sudo -n true")
	s.awaitSuccess(t, "db1", "erin", "sudo -n -u postgres true")
	// Some of the changes make the host end all sessions under grants, so the script first leaves the grant's unit.
	var script strings.Builder
	script.WriteString("mkdir /sys/fs/cgroup/planter; echo $$ >/sys/fs/cgroup/planter/cgroup.procs\n")
	for _, r := range leftBehindChanges {
		script.WriteString(r.setup + "\n")
	}
	script.WriteString("touch /run/planted\n")
	s.ExecAs(t, "db1", "alice", "sudo", "-n", "bash", "-c", script.String())
	wait.Within(t, "all of it to be planted", time.Minute, func() bool {
		return s.Exec(t, "db1", "test", "-e", "/run/planted").Code == 0
	})
	s.pim(t, "alice", "cancel", loud).Ended(t)
	ended := time.Now()
	got := s.awaitReport(t, "db1", "what was left", time.Minute, statement.ResidueFound, func(r statement.Report) bool {
		return r.Grant == loud
	})
	t.Logf("%d items, filed %v after the end", len(got.Items), time.Since(ended).Round(time.Second))
	all := strings.Join(got.Items, "\n")
	for _, r := range leftBehindChanges {
		if !strings.Contains(all, r.want) {
			t.Errorf("%s: want %q in\n%s", r.sentence, r.want, all)
		}
	}
	if last := got.Items[len(got.Items)-1]; !strings.HasPrefix(last, "beside: ") || !strings.Contains(last, beside) {
		t.Errorf("the other grant is not named: the last item is %q", last)
	}
	for _, r := range s.reportsOf(t, "db1", statement.ResidueFound) { // reports arrive in order
		if r.Grant == quiet {
			t.Errorf("its holder changed nothing, but %q was reported", r.Items)
		}
	}
	if strings.Contains(all, unused) {
		t.Errorf("a grant under which nothing ran is named:\n%s", all)
	}
	s.pim(t, "frank", "cancel", unused).Ended(t)
	var alerts string
	wait.Within(t, "an alert about frank's grant", time.Minute, func() bool {
		alerts = s.pim(t, "frank", "alerts", "--all", "-o", "json").Out
		return strings.Contains(alerts, "pim-ssh show "+unused)
	})
	if strings.Contains(alerts, "frank (root)") {
		t.Errorf("frank, who ran nothing, is a possible author:\n%s", alerts)
	}
	if !strings.Contains(alerts, "possible authors: alice (root), erin (db-admin); added: /etc/sudoers.d/aa") {
		t.Errorf("alice's alert does not begin with the sudo rule:\n%s", alerts)
	}
	t.Logf("\n%s\n%s", s.pim(t, "frank", "alerts").Out, s.pim(t, "frank", "show", unused).Out)
	wait.Within(t, "audit list to show it", time.Minute, func() bool {
		return strings.Contains(s.pim(t, "frank", "audit", "list").Want(t, 0).Out,
			"found changes left behind: planted: /etc/sudoers.d/aa")
	})
	s.standingPrivilege(t)
}

// ownWritesAndUpgrade changes db1 in ways that must not be attributed to a user. It upgrades a package, and publishes a
// revision after which an account needs a grant. enforce then adds that account to cron.deny and at.deny, and masks its
// user manager.
func (s fullLab) ownWritesAndUpgrade(t *testing.T) {
	t.Helper()
	s.root(t, "db1", "grep -q /etc/passwd:breakglass /var/lib/pim-ssh/host/own-writes.json") // written by the first enforce
	s.revise(t, "accounts: [postgres]", "accounts: [postgres, reports]", "eligible: [alice, bob]", "eligible: [alice, bob, frank]")
	wait.Within(t, "db1 to enforce the revision", time.Minute, func() bool {
		return s.Exec(t, "db1", "sh", "-c", "grep -qx reports /etc/at.deny && test -L /etc/systemd/system/user@$(id -u reports).service").Code == 0
	})
	s.installTool(t, "2")
}

// installTool installs a version of a package with a program, a conffile and an enabled unit.
func (s fullLab) installTool(t *testing.T, version string) {
	t.Helper()
	s.root(t, "db1", `set -e; v=`+version+`; cd $(mktemp -d); mkdir -p t/DEBIAN t/usr/bin t/etc/cron.d t/usr/lib/systemd/system; cd t
		for f in usr/bin/tool etc/cron.d/tool usr/lib/systemd/system/tool.service; do echo "# $v" >$f; done
		find usr -type f | xargs md5sum >DEBIAN/md5sums; echo /etc/cron.d/tool >DEBIAN/conffiles
		printf 'Package: tool\nVersion: %s\nArchitecture: all\nMaintainer: m\nDescription: d\n' $v >DEBIAN/control
		dpkg-deb --build . ../t.deb; dpkg --install ../t.deb
		[ $v != 1 ] || ln -s /usr/lib/systemd/system/tool.service /etc/systemd/system/alias.service`)
}

// awaitLeftoverScan waits until the host has checked what a grant left behind. The host may first finish an earlier
// scan and pause, and each scan has two minutes.
func (s fullLab) awaitLeftoverScan(t *testing.T, grant string) {
	t.Helper()
	wait.Within(t, "the check after "+grant, 5*time.Minute, func() bool { return !s.watched(t, grant) })
}

// watched reports whether db1 still has to check what a grant left behind.
func (s fullLab) watched(t *testing.T, grant string) bool {
	t.Helper()
	return s.Exec(t, "db1", "test", "-e", "/var/lib/pim-ssh/host/surface/"+strings.TrimPrefix(grant, "g-")+
		".base").Code == 0
}

// standingPrivilege checks that the privileges left behind on db1 appear in the auditor's `pim-ssh audit standing`, and
// disappear once they are removed.
func (s fullLab) standingPrivilege(t *testing.T) {
	t.Helper()
	list := func(user string) string { return s.pim(t, user, "audit", "standing", "--host", "db1").Want(t, 0).Out }
	s.pim(t, "alice", "audit", "standing", "--host", "db1").Refused(t)
	var out string
	wait.Within(t, "the list to change", time.Minute, func() bool {
		out = list("frank")
		return strings.Contains(out, "/var/tmp/sh")
	})
	t.Logf("\n%s", out)
	for sentence, pattern := range map[string]string{
		"a member of a group that equals root": `db1 +group +mallory +disk, equals root`,
		"a second root":                        `db1 +uid 0 +toor +home /root`,
		"a rule that is void":                  `(?s)VOID.*db1 +sudo rule +mallory +\(ALL\) NOPASSWD: ALL, in /etc/sudoers.d`,
		"a setuid file of no package":          `db1 +setuid +/var/tmp/sh +mode 4755, of no package`,
	} {
		if !regexp.MustCompile(pattern).MatchString(out) {
			t.Errorf("%s: want %s in the list", sentence, pattern)
		}
	}
	s.pim(t, "frank", "audit", "standing", "--check").Want(t, 1)
	s.root(t, "db1", "sed -i /^toor/d /etc/passwd /etc/shadow; rm /var/tmp/sh; systemctl restart pim-hostd")
	wait.Within(t, "the list to change back", time.Minute, func() bool {
		out = list("frank")
		return !strings.Contains(out, "/var/tmp/sh") && !strings.Contains(out, "toor")
	})
}

func (s fullLab) root(t testing.TB, machine, line string) {
	t.Helper()
	s.Exec(t, machine, "sh", "-c", line).Want(t, 0)
}
