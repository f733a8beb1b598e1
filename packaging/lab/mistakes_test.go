//go:build lab

package lab

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"pim-ssh/packaging/test/wait"
)

// mistake is something that an administrator or a tool gets wrong on a host in enforce mode. setup and back are shell
// snippets, as in the type bypass.
type mistake struct {
	area     string // the part of the system that it affects
	sentence string
	setup    string
	back     string // undoes whatever bypassCleanup does not
	says     string // text in doctor's finding; empty if the mistake is harmless and there is no finding
	noSudo   bool   // sudo is withheld, because it would allow more than the grant; logins still work
	unseen   bool   // the agent's own check does not appear in the journal, so do not wait for it
}

// added, appended and edited return shell commands that create a file, append a line to one, and edit one with sed.
func added(file, text string) string {
	return "new " + file + "; printf '" + text + "\n' >" + file + "; chmod 440 " + file
}

func appended(file, text string) string {
	return "keep " + file + "; printf '" + text + "\n' >>" + file
}
func edited(file, script string) string { return "keep " + file + "; sed -i '" + script + "' " + file }

const (
	sshdFile   = "/etc/ssh/sshd_config"
	sudoersOwn = "/etc/sudoers.d/50-x"
	nsswitch   = "/etc/nsswitch.conf"
	hostFile   = "/etc/pim-ssh/host.yaml"
)

var mistakes = []mistake{
	{area: "sshd", sentence: "sshd_config written anew, without Include", says: "does not include",
		setup: edited(sshdFile, "/^Include/d")},
	{area: "sshd", sentence: "a typing error in sshd_config", says: "Bad configuration option: PermitRootLogn",
		setup: appended(sshdFile, "PermitRootLogn no")},
	{area: "sshd", sentence: "sshd_config is gone", says: sshdFile, setup: "keep " + sshdFile + "; rm " + sshdFile},
	{area: "sshd", sentence: "an editor's lock in sshd_config.d",
		setup: "new /etc/ssh/sshd_config.d/.#x.conf; ln -s root@db1.77:1 /etc/ssh/sshd_config.d/.#x.conf"},
	{area: "sshd", sentence: "a tool removes what it does not manage from sshd_config.d",
		setup: "rm -f /etc/ssh/sshd_config.d/*; pim-hostd enforce"},
	{area: "sshd", sentence: "a hardening script turns PAM off", says: "UsePAM is off",
		setup: edited(sshdFile, "1i UsePAM no")},
	{area: "sshd", sentence: "a Match above Include", says: "some connections only",
		setup: edited(sshdFile, "1i Match Address 10.0.0.0/8")},
	{area: "sshd", sentence: "sshd_config for all to write", says: sshdFile,
		setup: "keep " + sshdFile + "; chmod 666 " + sshdFile},
	{area: "sshd", sentence: "sshd's host keys made anew",
		setup: "keep /etc/ssh/ssh_host_*; rm /etc/ssh/ssh_host_*; ssh-keygen -A"},

	{area: "sudo", sentence: "a sudoers file that everybody may read",
		setup: added(sudoersOwn, "Defaults insults") + "; chmod 644 " + sudoersOwn},
	{area: "sudo", sentence: "a sudoers file with a typing error", says: sudoersOwn + ":3:",
		setup: added(sudoersOwn, `\n\nbob ALL=(ALL`)},
	{area: "sudo", sentence: "a sudoers file with a dot in its name",
		setup: added("/etc/sudoers.d/50.x", "bob ALL=(ALL")},
	{area: "sudo", sentence: "a sudoers file of a group that nobody has",
		setup: added(sudoersOwn, "%%nobodys ALL=(ALL) ALL")},
	{area: "sudo", sentence: "a sudoers file that sorts behind ours", says: "zzz-ansible is read after zz-pim-ssh",
		setup: added("/etc/sudoers.d/zzz-ansible", "Defaults umask=0027")},
	{area: "sudo", sentence: "a line behind includedir in sudoers", says: "/etc/sudoers: its last line is",
		setup: appended("/etc/sudoers", "Defaults umask=0027")},
	{area: "sudo", sentence: "a hardening script appends to sudoers",
		setup: appended("/etc/sudoers", "Defaults use_pty")},
	{area: "sudo", sentence: "a tool removes what it does not manage from sudoers.d",
		setup: "rm -f /etc/sudoers.d/zz-pim-ssh; pim-hostd enforce"},
	{area: "sudo", sentence: "a sudoers file that another account owns", says: sudoersOwn,
		setup: added(sudoersOwn, "Defaults insults") + "; chown backup " + sudoersOwn},
	{area: "sudo", sentence: "an unknown option in sudoers", says: sudoersOwn,
		setup: added(sudoersOwn, "Defaults insultz")},
	{area: "sudo", sentence: "an empty sudoers file", setup: "new " + sudoersOwn + "; : >" + sudoersOwn},

	{area: "PAM", sentence: "an editor's copy of a stack",
		setup: "new /etc/pam.d/sudo~; cp /etc/pam.d/sudo /etc/pam.d/sudo~"},
	{area: "PAM", sentence: "a tool writes su's stack anew, and it asks nobody", says: "/etc/pam.d/su",
		setup: `keep /etc/pam.d/su; printf 'auth sufficient pam_rootok.so\naccount required pam_permit.so\n' >/etc/pam.d/su`},
	{area: "PAM", sentence: "a tool writes sudo's stack anew, without a session", says: "/etc/pam.d/sudo", noSudo: true,
		setup: `keep /etc/pam.d/sudo; printf '@include common-auth\n@include common-account\n' >/etc/pam.d/sudo`},
	{area: "PAM", sentence: "a limit for somebody else",
		setup: added("/etc/security/limits.d/x.conf", "nobody hard nproc 1")},

	{area: "names", sentence: "nsswitch.conf without systemd for groups", says: nsswitch,
		setup: edited(nsswitch, "s/^group:.*/group: files/")},
	{area: "names", sentence: "nsswitch.conf asks a directory that is not there",
		setup: edited(nsswitch, "s/^passwd:.*/passwd: files systemd sss/")},
	{area: "names", sentence: "sudo's rules from a directory", says: nsswitch, noSudo: true,
		setup: appended(nsswitch, "sudoers: files ldap")},
	{area: "names", sentence: "a resolver that answers nothing",
		setup: "keep /etc/resolv.conf; rm -f /etc/resolv.conf; echo nameserver 127.0.0.9 >/etc/resolv.conf"},

	{area: "accounts", sentence: "a line in /etc/passwd that is none",
		setup: edited("/etc/passwd", "2i this is no account")},
	{area: "accounts", sentence: "an account without a shadow line", says: "pam_unix.so refuses it",
		setup: edited("/etc/shadow", "/^deploy:/d")},
	{area: "accounts", sentence: "somebody leaves, whose account is deleted",
		setup: edited("/etc/passwd", "/^mallory:/d") + "; " + edited("/etc/shadow", "/^mallory:/d")},
	{area: "accounts", sentence: "locks that vipw left behind",
		setup: added("/etc/passwd.lock", "1") + "; " + added("/etc/shadow.lock", "1")},
	{area: "accounts", sentence: "a grant's account without a shell", says: "its shell is /usr/sbin/nologin",
		setup: edited("/etc/passwd", "/^postgres:/s,[^:]*$,/usr/sbin/nologin,")},

	{area: "disk", sentence: "/tmp is full", back: "umount /tmp",
		setup: "mount -t tmpfs -o size=4k x /tmp; ! dd if=/dev/zero of=/tmp/full bs=4k count=9"},
	{area: "disk", sentence: "/run is full", says: "/run", unseen: true,
		setup: `df -k --output=size /run | tail -n 1 >/root/size
			mount -o "remount,size=$(($(df -k --output=used /run | tail -n 1) + 8))k" /run
			! dd if=/dev/zero of=/run/full bs=4k count=9`,
		back: `rm -f /run/full; mount -o "remount,size=$(cat /root/size | tr -d " ")k" /run`},
	{area: "disk", sentence: "/home cannot be written", back: "umount /home",
		setup: "mount --bind /home /home; mount -o remount,ro,bind /home"},
	{area: "disk", sentence: "logs that cannot be written", unseen: true, back: "umount -l /var/log",
		setup: "mount -t tmpfs -o ro x /var/log"},

	{area: "clock", sentence: "nothing sets the clock", setup: "systemctl stop systemd-timesyncd 2>/dev/null || true"},
	{area: "clock", sentence: "another time zone",
		setup: "keep /etc/localtime; ln -sf /usr/share/zoneinfo/Pacific/Kiritimati /etc/localtime"},

	{area: "packages", sentence: "sudo's tools are gone in the middle of an upgrade", says: "cvtsudoers",
		setup: "mv /usr/bin/cvtsudoers /root/", back: "mv /root/cvtsudoers /usr/bin/"},
	{area: "packages", sentence: "dpkg was interrupted",
		setup: edited("/var/lib/dpkg/status",
			"0,/^Status: install ok installed/s//Status: install ok half-configured/")},
	{area: "packages", sentence: "our own package is half removed", says: "/usr/lib/pim-ssh/pim-principals",
		setup: "keep /usr/lib/pim-ssh/pim-principals; rm /usr/lib/pim-ssh/pim-principals"},
	{area: "packages", sentence: "libnss-systemd is removed", says: "libnss-systemd",
		setup: "mv /usr/lib/*-linux-gnu*/libnss_systemd.so.2 /root/",
		back:  "mv /root/libnss_systemd.so.2 /usr/lib/*-linux-gnu/"},

	{area: "ours", sentence: "a wildcard in host.yaml, and a restart", says: hostFile,
		setup: appended(hostFile, `exempt: [{account: backup, commands: ["/bin/* x"]}]`) +
			"; systemctl restart pim-hostd"},
	{area: "ours", sentence: "a tabulator in host.yaml", says: hostFile, setup: appended(hostFile, `accept:\n\t- x`)},
	{area: "ours", sentence: "findings that were written only by half",
		setup: "systemctl stop pim-hostd.socket pim-hostd; echo '[{' >/run/pim-ssh/holes.json; " +
			"systemctl start pim-hostd"},
	{area: "ours", sentence: "somebody restarts all that begins with pim-hostd",
		setup: "systemctl restart 'pim-hostd*'"},
	{area: "ours", sentence: "systemd begins anew", setup: "systemctl daemon-reexec"},
	{area: "ours", sentence: "a line that systemd does not know in a drop-in of the agent's",
		back: "systemctl daemon-reload",
		setup: `new /run/systemd/system/pim-hostd.service.d; mkdir -p /run/systemd/system/pim-hostd.service.d
			printf '[Service]\nRestartt=no\n' >/run/systemd/system/pim-hostd.service.d/x.conf
			systemctl daemon-reload; systemctl restart pim-hostd`},
}

// A mistake on an enforcing host ends nothing and prevents no grant from starting. Where it matters, doctor names the
// file and the reason.
func TestAdminMistakesOnEnforcingHostLockNobodyOut(t *testing.T) {
	parallel(t)
	s := newHostLab(t, 1)
	host := s.hosts[0]
	key := newKey(t)
	d := s.deployment.Dossier("alice", "db-admin", hostName(host), 3600, key, "bob")
	s.awaitGrant(t, host, s.addGrantProof(t, host, d))
	s.startSleep(t, host, "7905")
	ssh := append([]string{"ssh"}, s.putKey(t, host, "k", key, s.deployment.Certificate(d, key, nil))...)
	login := append(ssh, "postgres@localhost", "true")
	for _, m := range sampleRows(t, mistakes, func(m mistake) string { return m.area }) {
		t.Run(m.sentence, func(t *testing.T) { s.makeMistake(t, host, m, login) })
	}
	t.Run("logins that the host refuses", func(t *testing.T) {
		s.refusedLogins(t, host, append([]string{"ssh"}, s.putKey(t, "desk", "k-"+host, key,
			s.deployment.Certificate(d, key, nil))...))
	})
	t.Run("no D-Bus", func(t *testing.T) { // the agent still checks and repairs
		s.root(t, host, `systemctl stop dbus.socket dbus.service; rm /etc/sudoers.d/zz-pim-ssh
			! busctl status >/dev/null 2>&1`).Want(t, 0)
		wait.Within(t, "the file put back", timeout, func() bool {
			return s.root(t, host, "test -e /etc/sudoers.d/zz-pim-ssh").Code == 0
		})
		s.awaitGrant(t, host, s.addGrantProof(t, host,
			s.deployment.Dossier("erin", "db-admin", hostName(host), 600, newKey(t), "bob")))
		s.awaitSudo(t, host)
		s.awaitSleep(t, host, "7905")
	})
}

// withoutBrokers lists the findings that are expected on any host without a broker.
var withoutBrokers = []string{"broker_unreachable", "brokers_unheard", "clock_unsynchronised"}

// makeMistake makes a mistake on a host, checks doctor's finding, and waits until the agent has checked the host. It
// then checks that grants still work, and undoes the mistake.
func (s *hostLab) makeMistake(t *testing.T, host string, m mistake, login []string) {
	h := bypass{setup: m.setup, back: m.back}
	defer s.removeBypass(t, host, h)
	got := parseDoctor(t, s.setUpBypass(t, host, h, "pim-hostd doctor -o json")).Findings
	got = slices.DeleteFunc(got, func(f finding) bool { return slices.Contains(withoutBrokers, f.ID) })
	output := func(f finding) bool { return strings.Contains(f.What, m.says) }
	if (m.says == "" && len(got) > 0) || (m.says != "" && !slices.ContainsFunc(got, output)) {
		t.Errorf("want %q, found %+v", m.says, got)
	}
	if !m.unseen {
		looked := s.agentChecks(t, host)
		s.root(t, host, "touch /etc/pim-ssh").Want(t, 0) // trigger a check, because the agent does not watch every file
		wait.Within(t, "the agent's own look", timeout, func() bool { return s.agentChecks(t, host) > looked })
	}
	if m.noSudo {
		wait.Within(t, "a login by the grant", timeout,
			func() bool { return s.ExecAs(t, host, "alice", login...).Code == 0 })
	} else {
		s.awaitSudo(t, host)
	}
	s.awaitSleep(t, host, "7905")
}

// agentChecks returns how many times the agent has checked the host, according to systemd's journal.
func (s *hostLab) agentChecks(t testing.TB, host string) int {
	t.Helper()
	const over = "'^(Finished|Failed to start) '"
	output := s.root(t, host, "journalctl -q -o cat -u pim-hostd-holes | grep -cE "+over).Out
	count, err := strconv.Atoi(strings.TrimSpace(output))
	if err != nil {
		t.Fatalf("looks of the agent: %v", err)
	}
	return count
}
