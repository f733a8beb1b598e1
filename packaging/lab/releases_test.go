//go:build lab && slow

package lab

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// twoReleases is a lab with one broker and two hosts: db1 runs Debian 12, and web1 runs Debian 13 configured like
// Ubuntu.
type twoReleases struct {
	fullLab
	id string // the id of alice's grant of root on both hosts
}

// These are account names in the style of Active Directory: erin's own account, and a shared one that a role gives.
const (
	directoryAccount = `CORP\Erin.Smith@engineering.corp.example`
	sharedAccount    = `CORP\SQL`
)

func TestGrantsAreEnforcedAndAuditedOnDebian12And13(t *testing.T) {
	labtest.InstallTrees(t)
	parallelFirst(t)
	s := &twoReleases{fullLab: fullLab{labtest.Up(t, "--trixie", "web1")}}
	for _, chapter := range []struct {
		sentence string
		run      func(*testing.T)
	}{
		{"set up", s.setUp},
		{"refused logins shut nobody else out", s.refusals},
		{"a rule of polkit opens neither pkexec nor run0", s.polkit},
		{"a grant opens ssh and sudo", s.open},
		{"only a role with permit forwards", s.forwarding},
		{"accounts of a directory", s.directory},
		{"each of 40 runs at once is reported with its session", s.manyRuns},
		{"sub-commands are reported with the session of their run", s.subCommands},
		{"break-glass is announced without utmp", func(t *testing.T) { s.announcement(t, "web1") }},
		{"systemd's socket for sshd needs a grant too", func(t *testing.T) { s.localSocket(t, "web1") }},
		{"an upgrade with needrestart ends no session", s.upgrade},
		{"the window ends with everything dead", s.deadEnd},
		{"doctor names an account that no grant can use", s.unusableAccount},
		{"purge", s.purge},
	} {
		if !t.Run(chapter.sentence, chapter.run) {
			return
		}
	}
}

func (s *twoReleases) root(t *testing.T, host, line string) string {
	t.Helper()
	return s.Exec(t, host, "sh", "-ec", line).Want(t, 0).Out
}

func (s *twoReleases) awaitSSH(t *testing.T, user, destination, line string) {
	t.Helper()
	var got labtest.Result
	if !wait.Poll(timeout, func() bool { got = s.ssh(t, user, destination, line); return got.Code == 0 }) {
		got.Want(t, 0)
	}
}

func (s *twoReleases) setUp(t *testing.T) {
	s.root(t, "db1", `grep -q ^12 /etc/debian_version`)
	s.root(t, "web1", `grep -q ^13 /etc/debian_version
		echo '$nrconf{restart} = "a"; $nrconf{override_rc}{qr(^lab)} = 0;' >/etc/needrestart/conf.d/ubuntu.conf
		systemctl disable --now ssh.service; systemctl enable --now ssh.socket`)
	for _, host := range bothHosts {
		s.Put(t, host, "/root/more", 0o644, []byte(directoryAccount+":*:2001:100::/home/corp:/bin/sh\n"+
			sharedAccount+":*:2002:100::/:/bin/sh\n"))
		s.root(t, host, "cp -r /home/erin /home/corp; chown -R 2001 /home/corp; cat /root/more >>/etc/passwd")
	}
	s.revise(t, "erin: {", fmt.Sprintf("erin: {account: %q, ", directoryAccount), "roles:\n", fmt.Sprintf(
		"roles:\n  sql: {hosts: any, accounts: [%q], sudo: [{as: %[1]q, commands: [ALL]}], eligible: [erin],\n"+
			"    permit: [port-forwarding], approvals: {count: 1, from: [approvers]}, longest: 2h}\n",
		sharedAccount))
	for _, host := range bothHosts {
		s.awaitSuccess(t, host, "root", "grep -q SQL /etc/ssh/sshd_config.d/00-pim-ssh.conf")
		s.root(t, host, "pim-hostd enforce") // this waits until the agent has reloaded sshd
		s.awaitSSH(t, "alice", host, "true")
	}
	s.root(t, "desk", "cp /etc/ssh/ssh_known_hosts /home/mallory/.ssh/known_hosts; rm /etc/ssh/ssh_known_hosts")
	for _, user := range []string{"alice", "erin"} {
		s.pim(t, user, "login", "--setup", "--no-sso").Want(t, 0)
	}
}

func (s *twoReleases) refusals(t *testing.T) {
	s.wantNoAccess(t, "alice", "db1", "root")
	s.wantNoAccess(t, "alice", "web1", "root")
	// An upgrade from Debian 12 leaves a host without this file.
	const penalties = "/etc/ssh/sshd_config.d/zz-pim-ssh.conf"
	s.root(t, "web1", "rm "+penalties)
	s.awaitSuccess(t, "web1", "root", "test -e "+penalties+" && test ! -e /run/pim-ssh/sshd-reload-pending")
	s.AwaitSSHD(t, "web1")
	s.mistakenLogins(t, "web1")
}

func (s *twoReleases) polkit(t *testing.T) {
	const rule = "/etc/polkit-1/rules.d/10-all.rules"
	s.Put(t, "web1", rule, 0o644, []byte("polkit.addRule(function() { return polkit.Result.YES; });\n"))
	defer s.root(t, "web1", "rm "+rule)
	s.awaitSuccess(t, "web1", "mallory", "pkexec --user erin true")
	for _, line := range []string{"pkexec id", "pkexec --user '" + sharedAccount + "' id", "run0 id"} {
		if got := s.ExecAs(t, "web1", "mallory", "sh", "-c", line); got.Code == 0 || got.Out != "" {
			t.Errorf("%s was not refused: %s%s", line, got.Out, got.Err)
		}
	}
	s.root(t, "web1", "pkexec true; run0 true; pim-hostd standing | grep -q "+rule)
	s.root(t, "web1", "pim-hostd observe; loginctl enable-linger root; pim-hostd enforce; pim-hostd observe")
	s.awaitSuccess(t, "web1", "root", "systemctl is-active user@0")
	s.ExecAs(t, "web1", "mallory", "sh", "-ec", "run0 true; pkexec true").Want(t, 0)
	for _, service := range []string{"systemd-run0", "polkit-1"} {
		s.awaitSuccess(t, "web1", "root", "journalctl -u pim-hostd | grep -q 'would refuse.*service="+service+"'")
	}
	s.root(t, "web1", "pim-hostd enforce")
}

func (s *twoReleases) subCommands(t *testing.T) {
	for _, host := range bothHosts {
		s.Put(t, host, "/etc/sudoers.d/sub", 0o440, []byte("Defaults log_subcmds\n"))
		s.awaitSuccess(t, host, "root", "pim-hostd enforce")
		got := s.ExecAs(t, host, "alice", "sh", "-ec", `sudo -n sh -c 'sed -n "s,^0.*/,,p" /proc/self/cgroup
			/bin/true inner'; sudo -n /bin/true later`).Want(t, 0)
		s.awaitSuccess(t, host, "root", `journalctl -u pim-hostd | grep -q '"sudo ran" session=`+
			strings.TrimSpace(got.Out)+` .*command="[a-z/]*/true inner"'`)
		s.root(t, host, "rm /etc/sudoers.d/sub")
	}
}

func (s *twoReleases) open(t *testing.T) {
	request := s.ask(t, "alice", "root@db1,web1", "1h")
	s.approve(t, request, "bob", "carol")
	s.id = grantOf(request)
	for _, host := range bothHosts {
		s.awaitSSH(t, "alice", host, "sudo -n -v && sudo -n setsid -f sleep 7601 >/dev/null 2>&1")
		s.ssh(t, "alice", "root@"+host, "setsid -f sleep 7602 >/dev/null 2>&1").Want(t, 0)
	}
}

// forwarding checks that only a role that permits port forwarding allows it, and that revoking the grant closes the
// tunnel. As with VS Code, the tunnel goes to a port on the host itself.
func (s *twoReleases) forwarding(t *testing.T) {
	id := s.grant(t, "erin", "sql@db1,web1", "1h", "bob")
	var tunnels []*labtest.Session
	for _, host := range bothHosts {
		s.awaitSSH(t, "erin", sharedAccount+"@"+host, "true")
		tunnel := s.Begin(t, "erin", "ssh", "-W", "localhost:22", sharedAccount+"@"+host)
		tunnel.Expect(t, "SSH-2.0-", timeout)
		tunnels = append(tunnels, tunnel)
		s.As(t, "erin", "ssh", "-A", sharedAccount+"@"+host, `test -z "$SSH_AUTH_SOCK"`).Want(t, 0)
		if got := s.As(t, "alice", "ssh", "-W", "localhost:22", "root@"+host); !strings.Contains(got.Err,
			"prohibited") {
			t.Errorf("%s forwards for a role without permit: %s%s", host, got.Out, got.Err)
		}
	}
	s.pim(t, "dave", "revoke", id).Ended(t)
	for _, tunnel := range tunnels {
		tunnel.Wait(t, timeout).Want(t, 255)
	}
}

// directory checks that ssh and sudo work with directory-style account names, and that blocking the approver's key ends
// the grant.
func (s *twoReleases) directory(t *testing.T) {
	s.grant(t, "erin", "sql@db1,web1", "1h", "gwen")
	for _, host := range bothHosts {
		s.awaitSSH(t, "erin", directoryAccount+"@"+host,
			"sudo -n -u '"+sharedAccount+"' setsid -f sleep 7603 >/dev/null 2>&1")
		s.awaitRunning(t, host, "sleep 7603")
	}
	s.pim(t, "dave", "block", "gwen", "--why", "stolen").Want(t, 0)
	s.awaitGone(t, "sleep 7603")
}

func (s *twoReleases) awaitGone(t *testing.T, words string) {
	t.Helper()
	for _, host := range bothHosts {
		wait.Within(t, words+" gone from "+host, timeout,
			func() bool { return len(s.running(t, host, words)) == 0 })
	}
}

func (s *twoReleases) manyRuns(t *testing.T) {
	const runs = 40
	// On an overloaded machine the module refuses some runs, because the agent answers too late.
	got := s.ExecAs(t, "web1", "alice", "sh", "-c", fmt.Sprintf(`for i in $(seq %d); do
		for try in $(seq 20); do sudo -n sed -n "s,^0.*/,run-$i:,p" /proc/self/cgroup && break; done &
		done; wait`, runs))
	if len(strings.Fields(got.Out)) != runs {
		t.Fatalf("not all have run:\n%s%s", got.Out, got.Err)
	}
	wait.Within(t, "an approver to see all runs", timeout, func() bool {
		shown := s.pim(t, "bob", "show", s.id).Want(t, 0).Out
		return strings.Count(shown, "│ /usr/bin/sed -n") >= runs
	})
	commandOf := map[string]string{}
	for line := range strings.Lines(s.Journal(t, "web1", "pim-hostd")) {
		if _, rest, is := strings.Cut(line, `"sudo ran" session=`); is {
			session, command, _ := strings.Cut(rest, " ")
			commandOf[session] = command
		}
	}
	for _, ran := range strings.Fields(got.Out) {
		if run, session, _ := strings.Cut(ran, ":"); !strings.Contains(commandOf[session], run+":") {
			t.Errorf("%s was in session %s, which is reported with %q", run, session, commandOf[session])
		}
	}
}

// upgrade checks that sessions survive a package upgrade during which needrestart runs. It replaces /usr/bin/sleep,
// because needrestart restarts every service whose program was replaced.
func (s *twoReleases) upgrade(t *testing.T) {
	next := read(t, newer(t, packages(t)["pim-ssh-host"]))
	service := s.root(t, "web1", "systemctl start postgresql; systemctl show -P MainPID postgresql")
	// systemctl returns before the service has executed its program, which must be the old one.
	s.awaitSuccess(t, "web1", "root", "grep -qx sleep /proc/"+strings.TrimSpace(service)+"/comm")
	s.root(t, "web1", "cp /usr/bin/sleep /usr/bin/sleep.new; mv /usr/bin/sleep.new /usr/bin/sleep")

	for _, host := range bothHosts {
		s.Put(t, host, "/tmp/next.deb", 0o644, next)
		s.ssh(t, "alice", "root@"+host, "DEBIAN_FRONTEND=noninteractive apt-get install -y /tmp/next.deb").Want(t, 0)
		s.awaitSSH(t, "alice", host, "sudo -n true")
	}
	s.wantSessions(t, true)
	if s.root(t, "web1", "systemctl show -P MainPID postgresql") == service {
		t.Error("needrestart restarted nothing")
	}
}

// wantSessions checks that the processes that alice started through sudo and ssh are all running or all gone, as alive
// says.
func (s *twoReleases) wantSessions(t *testing.T, alive bool) {
	t.Helper()
	for _, host := range bothHosts {
		for _, words := range []string{"sleep 7601", "sleep 7602"} {
			if runs := len(s.running(t, host, words)) > 0; runs != alive {
				t.Fatalf("%s runs on %s: %v", words, host, runs)
			}
		}
	}
}

func (s *twoReleases) deadEnd(t *testing.T) {
	from, err := time.Parse(time.RFC3339, s.showJSON(t, "alice", s.id)["from"].(string))
	if err != nil {
		t.Fatal(err)
	}
	length := (time.Since(from) + timeout + 15*time.Second).Truncate(time.Second)
	s.revise(t, "longest: 1h", fmt.Sprintf("longest: %.0fs", length.Seconds()))
	for _, host := range bothHosts {
		s.awaitSuccess(t, host, "root", fmt.Sprintf("systemctl show -P NextElapseUSecRealtime pim-%s-end.timer | "+
			"grep -q '%s'", s.id, from.Add(length).Format(time.DateTime)))
	}
	for _, machine := range append([]string{"b1"}, bothHosts...) {
		s.Kill(t, machine)
	}
	s.wantSessions(t, true)
	until(statement.TimeOf(from.Add(length)), endsBy)
	s.wantSessions(t, false)
	for _, host := range bothHosts {
		s.wantNoAccess(t, "alice", host, "root")
		s.ExecAs(t, host, "alice", "env", "TZ=right/UTC", "sudo", "-n", "true").Refused(t)
	}
}

func (s *twoReleases) unusableAccount(t *testing.T) {
	for _, host := range bothHosts {
		got := s.root(t, host, `chage -M 60 -d 2026-01-01 root; echo DenyGroups users >/etc/ssh/sshd_config.d/x.conf
			pim-hostd doctor --rest || true; rm /etc/ssh/sshd_config.d/x.conf`)
		if strings.Count(got, "account_unusable") != 2 || !strings.Contains(got, "root: its password has expired") {
			t.Errorf("doctor on %s does not report both unusable accounts:\n%s", host, got)
		}
	}
	got := s.root(t, "web1", `printf 'Match Address *\nRefuseConnection yes\n' >/etc/ssh/sshd_config.d/x.conf
		pim-hostd doctor || true; rm /etc/ssh/sshd_config.d/x.conf`)
	for _, want := range []string{"console: sshd's RefuseConnection", "as deploy: sshd's RefuseConnection"} {
		if !strings.Contains(got, want) {
			t.Errorf("doctor does not say %q:\n%s", want, got)
		}
	}
}

func (s *twoReleases) purge(t *testing.T) {
	for _, host := range bothHosts {
		s.root(t, host, "dpkg --purge pim-ssh-host")
		left := s.Exec(t, host, "sh", "-c", "find /etc -name '*pim-*'; grep -rl pam_pim /etc").Out
		if left != "" {
			t.Errorf("left on %s:\n%s", host, left)
		}
		s.awaitSSH(t, "alice", host, "true")
		if journal := s.Journal(t, host, "pim-hostd"); strings.Contains(journal, "only permitted for main PID") {
			t.Errorf("a child spoke for the agent on %s:\n%s", host, journal)
		}
		if journal := s.Journal(t, host, "ssh"); strings.Contains(journal, "Cannot bind") {
			t.Errorf("sshd died on %s:\n%s", host, journal)
		}
	}
}
