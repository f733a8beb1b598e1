//go:build lab && slow

package lab

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/packaging/test/wait"
)

// oldHost boots a host without pim-ssh, which already has a sudo rule for mallory and lingering enabled for postgres.
func oldHost(t *testing.T) (*hostLab, string) {
	t.Helper()
	s := newBareHostLab(t, anyHosts(1))
	h := s.hosts[0]
	s.Renew(t, h, "--bare")
	s.Put(t, h, "/etc/sudoers.d/mallory", 0o440, []byte("mallory ALL=(ALL:ALL) NOPASSWD: ALL\n"))
	s.Put(t, h, "/var/lib/systemd/linger/postgres", 0o644, nil)
	s.Put(t, h, "/etc/cron.deny", 0o600, []byte("guest")) // deliberately without a final newline
	return s, h
}

// apt installs a package from a file, without network or package lists.
func (s *hostLab) apt(t *testing.T, machine, deb string) {
	t.Helper()
	s.Put(t, machine, "/root/package.deb", 0o644, read(t, deb))
	s.root(t, machine, "cd /root && apt-get install -y ./package.deb && rm package.deb").Want(t, 0)
}

// listing lists every file in a machine's /etc with type, mode, owner, and hash or target, except the backups that
// passwd's tools make.
func (s *hostLab) listing(t *testing.T, machine string) string {
	t.Helper()
	return s.root(t, machine, `cd /etc && find . ! -name passwd- ! -name group- ! -name shadow- ! -name gshadow- ! -name .pwd.lock \
		-printf '%P %y %m %u:%g %l\n' | sort
		find . -type f ! -name passwd- ! -name group- ! -name shadow- ! -name gshadow- | sort | xargs sha256sum`).Want(t, 0).Out
}

// access returns a snapshot of who may do what on a machine, according to sshd, sudo, PAM, cron, at and systemd.
func (s *hostLab) access(t *testing.T, machine string) string {
	t.Helper()
	return s.root(t, machine, `for a in root alice mallory postgres deploy; do
		echo "== $a"
		sshd -T -C user=$a,host=desk,addr=10.77.0.200,laddr=10.77.0.21,lport=22
		sudo -l -U $a
	done
	grep -rv '^#' /etc/pam.d /etc/cron.deny /etc/at.deny
	ls /var/lib/systemd/linger
	systemctl list-unit-files --no-legend --state=enabled,masked,static,enabled-runtime | grep -v -e '^pim-uplink\.' -e '^pim-keyfetch' -e '^pim-hostd-pool\.service'`).Want(t, 0).Out
}

// logins checks that access is as on a host without pim-ssh: mallory's own sudo rule works, and alice can neither use
// sudo nor log in as postgres.
func (s *hostLab) logins(t *testing.T, machine string) {
	t.Helper()
	if got := s.As(t, "mallory", "ssh", "-o", "BatchMode=yes", machine, "sudo -n id -un").Want(t,
		0).Out; got != "root\n" {
		t.Errorf("%s: mallory's standing sudo rule gives %q", machine, got)
	}
	s.As(t, "alice", "ssh", "-o", "BatchMode=yes", machine, "sudo -n id").Refused(t)
	s.As(t, "alice", "ssh", "-o", "BatchMode=yes", "postgres@"+machine, "true").Want(t, 255)
}

// cleanHost is a host, with snapshots of its /etc and of who had access before our packages were installed.
type cleanHost struct {
	*hostLab
	host, etc, access string
}

// Installing changes nobody's access. What enforcing takes away is restored when the package is removed, which an
// administrator's line with our module prevents, and when it is purged in a window.
func TestPurgingThePackageRestoresTheFilesInEtc(t *testing.T) {
	parallel(t)
	files := packages(t)
	s, host := oldHost(t)
	u := cleanHost{s, host, s.listing(t, host), s.access(t, host)}
	for _, row := range []struct {
		sentence string
		run      func(*testing.T, map[string]string)
	}{
		{"installed, nobody notices", u.installed},
		{"enforcing beside a broker, a stack changed by hand, removed with the agent dead", u.removalBlocked},
		{"installed again, purged inside a window", u.purgeInWindow},
	} {
		if !t.Run(row.sentence, func(t *testing.T) { row.run(t, files) }) {
			return
		}
	}
}

func (u cleanHost) installed(t *testing.T, files map[string]string) {
	u.apt(t, u.host, files["pim-ssh-host"])
	if diff := cmp.Diff(u.access, u.hostLab.access(t, u.host)); diff != "" {
		t.Errorf("access (-before +after):\n%s", diff)
	}
	u.logins(t, u.host)
	account := regexp.MustCompile(`(?m)^[-+]?.*(\./passwd|\./group|\./shadow|\./gshadow)$\n`)
	if diff := cmp.Diff(account.ReplaceAllString(u.etc, ""),
		account.ReplaceAllString(u.listing(t, u.host), "")); diff != "" {
		t.Errorf("/etc beyond the agent's account (-before +after):\n%s", diff)
	}
	if got := u.root(t, u.host,
		"systemctl is-enabled pim-hostd.service pim-hostd.socket; systemctl is-active pim-hostd.service "+
			"pim-hostd.socket").Out; got != "disabled\ndisabled\ninactive\ninactive\n" {
		t.Errorf("units: %q, want neither enabled nor running", got)
	}
	u.root(t, u.host,
		"systemd-analyze verify --man=no pim-hostd.service pim-hostd.socket pim-uplink.service pim-uplink.socket pim-keyfetch.socket pim-keyfetch@1.service pim-hostd-pool.timer && ! grep -r pam_pim /etc/pam.d").Want(t, 0)
	if got := u.root(t, u.host, "dpkg --verify pim-ssh-host; dpkg --audit").Out; got != "" {
		t.Errorf("dpkg says %s", got)
	}
	doctor := u.root(t, u.host, "pim-hostd doctor").Want(t, 1).Out
	for _, want := range []string{"not_enrolled: ", "agent_silent: ", "\n  try: ", "pim-hostd enrol"} {
		if !strings.Contains(doctor, want) {
			t.Errorf("its doctor does not say %q:\n%s", want, doctor)
		}
	}
}

// removalBlocked checks that the host's package cannot be removed while an administrator's PAM line uses our module,
// because a missing module would refuse everybody. It also checks that the broker's package starts nothing by itself,
// and leaves nothing when purged.
func (u cleanHost) removalBlocked(t *testing.T, files map[string]string) {
	u.Put(t, u.host, "/root/package.deb", 0o644, read(t, files["pim-ssh-broker"]))
	u.root(t, u.host, "dpkg -i /root/package.deb && rm /root/package.deb").Want(t, 0)
	if got := u.root(t, u.host,
		"systemctl is-enabled pim-brokerd; systemctl is-active pim-brokerd").Out; got != "disabled\ninactive\n" {
		t.Errorf("pim-brokerd: %q, want neither enabled nor running", got)
	}
	output := u.root(t, u.host, "pim-brokerd init --name b1 --address db1:7443 && mkdir -p /etc/pim-ssh && "+
		"cp /usr/share/doc/pim-ssh-broker/examples/broker.yaml /etc/pim-ssh && systemctl enable --now pim-brokerd; "+
		"journalctl -q -o cat -u pim-brokerd").Out
	if !strings.Contains(output, "pim-brokerd bootstrap") {
		t.Errorf("a broker with no deployment does not say what to type:\n%s", output)
	}
	u.enrol(t, u.host, tier)
	u.root(t, u.host, "dpkg --purge pim-ssh-broker").Want(t, 0)
	u.root(t, u.host,
		"test ! -e /var/lib/pim-ssh/broker && test ! -e /etc/pim-ssh/broker.yaml && systemctl is-active pim-hostd && "+
			"pim-hostd enforce").Want(t, 0)
	u.AwaitSSHD(t, u.host)
	u.As(t, "mallory", "ssh", "-o", "BatchMode=yes", u.host, "sudo -n id").Refused(t)

	u.root(t, u.host, "echo account required pam_pim.so >/etc/pam.d/vsftpd").Want(t, 0)
	purge := u.root(t, u.host, "apt-get purge -y pim-ssh-host").Refused(t)
	next := regexp.MustCompile(`try: (sed [^\r\n]*)`).FindStringSubmatch(purge.Out + purge.Err)
	if !strings.Contains(purge.Out+purge.Err, "/etc/pam.d/vsftpd ") || next == nil {
		t.Fatalf("it does not say why and what to do:\n%s%s", purge.Out, purge.Err)
	}
	u.root(t, u.host, "test -e /usr/lib/*/security/pam_pim.so && systemctl is-active pim-hostd").Want(t, 0)
	u.logins(t, u.host) // logins still work
	u.root(t, u.host, next[1]+" && rm /etc/pam.d/vsftpd && pim-hostd enforce").Want(t, 0)
	u.Kill(t, u.host)
	// pam-auth-update leaves its lines in a file that was edited since.
	u.root(t, u.host, `cd /etc/pam.d && sed -i '/^account.*pam_unix.so/i account required pam_nologin.so' common-account &&
		apt-get remove -y pim-ssh-host && test -d /var/lib/pim-ssh/host &&
		grep pam_nologin.so common-account && sed -i /pam_nologin.so/d common-account`).Want(t, 0)
	if diff := cmp.Diff(u.access, u.hostLab.access(t, u.host)); diff != "" {
		t.Errorf("access (-before +after):\n%s", diff)
	}
}

// purgeInWindow has alice purge our package using her own grant of root. Her session must continue until systemd ends it
// on time, and then nothing may be left.
func (u cleanHost) purgeInWindow(t *testing.T, files map[string]string) {
	u.Put(t, u.host, "/root/package.deb", 0o644, read(t, files["pim-ssh-host"]))
	u.Start(t, u.host) // its agent was killed, and its units are masked
	u.root(t, u.host,
		"dpkg -i /root/package.deb && rm /root/package.deb && systemctl enable --now pim-hostd.socket pim-hostd && "+
			"pim-hostd enforce").Want(t, 0)
	d := u.deployment.Dossier("alice", "root", hostName(u.host), 600, newKey(t), "bob", "carol")
	u.awaitGrant(t, u.host, u.addGrantProof(t, u.host, d))
	u.BeginLab(t, "exec", u.host, "--as", "alice", "--", "sudo", "-n", "sh", "-c", "trap '' TERM HUP; sleep 7801; true")
	u.awaitProcess(t, u.host, "root .* sleep 7801$")
	_, grant := u.endIn(t, u.host, d, 3*u.windowLeft())
	u.ExecAs(t, u.host, "alice", "sudo", "-n", "apt-get", "purge", "-y", "pim-ssh-host").Want(t, 0)
	if u.processesMatching(t, u.host, " sleep 7801$") == "" && time.Now().Before(grant.Until.Std()) {
		t.Error("what runs in the window is gone before its end")
	}
	u.wantNothingLeft(t)
	until(grant.Until, endsBy)
	if left := u.processesMatching(t, u.host, " sleep 7801$"); left != "" {
		t.Errorf("alive 5 s after the end:\n%s", left)
	}
	look := "systemctl list-units --all --no-legend 'pim-*' | grep -v ' not-found '; ls -d /run/pim-ssh 2>/dev/null"
	if left := u.root(t, u.host, look).Out; left != "" {
		t.Errorf("left after the end:\n%s", left)
	}
}

// wantNothingLeft checks that nothing of our packages is left, and that /etc and everybody's access are as before.
func (u cleanHost) wantNothingLeft(t *testing.T) {
	t.Helper()
	u.root(t, u.host, "rm -f /root/token").Want(t, 0)
	if diff := cmp.Diff(u.etc, u.listing(t, u.host)); diff != "" {
		t.Errorf("%s: /etc (-before +after):\n%s", u.host, diff)
	}
	if diff := cmp.Diff(u.access, u.hostLab.access(t, u.host)); diff != "" {
		t.Errorf("%s: access (-before +after):\n%s", u.host, diff)
	}
	left := u.root(t, u.host, `ls -d /var/lib/pim-ssh /run/pim-ssh /etc/pim-ssh /usr/lib/pim-ssh 2>/dev/null
		find /usr /var/lib -path /var/lib/systemd/timers -prune -o -name '*pim-*' -print -o -name '*pam_pim*' -print
		dpkg-query -W -f '${Package} ${Status}\n' 'pim-*' 2>/dev/null
		systemctl list-unit-files --no-legend 'pim-[!g]*' ; systemctl list-units --all --no-legend 'pim-[!g]*' | grep -v ' not-found '
		getent passwd pim-principals pim-uplink pim-keyfetch pim-record; getent group pim-principals pim-uplink pim-keyfetch pim-record`).Out
	if left != "" {
		t.Errorf("%s: left behind:\n%s", u.host, left)
	}
	u.logins(t, u.host)
}

// The next version is installed while a shell, a sudo run and a session with a group are open. They go on, the new
// agent serves the same grants and refuses everything else, /etc does not change, and all of it ends on time with the
// new agent dead.
func TestPackageUpgradeKeepsOpenSessionsAndEndsThemOnTime(t *testing.T) {
	parallel(t)
	next := newer(t, packages(t)["pim-ssh-host"])
	s := newGroupHostLab(t, 1)
	host := s.hosts[0]
	key := newKey(t)
	r := s.startSessions(t, host, s.deployment.Dossier("alice", "db-admin", hostName(host), 600, key, "bob"), key)
	group := s.grantGroup(t, host, "site")
	s.startLogin(t, host, "8071")
	all := map[string]string{"the shell": "postgres .* sleep 7801$", "the sudo run": "postgres .* sleep 7802$",
		"the session with the group": "sleep 8071$"}
	before := s.listing(t, host)
	agent := s.root(t, host, "systemctl show -P MainPID pim-hostd").Out
	s.Put(t, host, "/root/package.deb", 0o644, read(t, next))
	s.root(t, host, "DEBIAN_FRONTEND=noninteractive dpkg -i /root/package.deb").Want(t, 0)
	wait.Within(t, "the new agent", timeout, func() bool {
		now := s.root(t, host, "systemctl is-active -q pim-hostd && systemctl show -P MainPID pim-hostd")
		return now.Code == 0 && now.Out != agent
	})
	s.awaitProcesses(t, host, all)
	s.awaitGrant(t, host, r.grant.Stem)
	s.ExecAs(t, host, "erin", "sudo", "-n", "-u", "postgres", "id").Refused(t)
	s.ExecAs(t, host, "alice", slices.Concat(strings.Fields(r.login), []string{"true"})...).Want(t, 0)
	if got := s.asAlice(t, host, "id -Gn; sudo -n -u postgres id -un").Want(t, 0); !strings.Contains(got.Out,
		"www-data") || !strings.Contains(got.Out, "postgres\n") {
		t.Errorf("a session after the upgrade: %s", got.Out)
	}
	if diff := cmp.Diff(before, s.listing(t, host)); diff != "" {
		t.Errorf("/etc (-before +after):\n%s", diff)
	}
	_, grant := s.endSoon(t, host, r.d)
	_, last := s.endSoon(t, host, group)
	s.Kill(t, host)
	until(max(grant.Until, last.Until), endsBy)
	for what, pattern := range all {
		if left := s.processesMatching(t, host, pattern); left != "" {
			t.Errorf("%s: alive 5 s after the end:\n%s", what, left)
		}
	}
	s.root(t, host, "test -e "+membershipFile).Refused(t)
}
