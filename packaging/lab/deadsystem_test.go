//go:build lab

package lab

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/statement"
)

// escape is one way in which a process could outlive its grant. seen matches its processes, which usually run `sleep
// 77NN`.
type escape struct {
	name string
	// open is a shell command that alice runs on the host, where $S is her ssh to postgres@localhost under the grant.
	// Unless held is set, the command must exit and leave a detached process behind.
	open    string
	held    bool
	tty     bool
	refused bool // it fails even during the grant, so there is no process
	seen    string
}

// escapes covers the ways to outlive a grant that packaging/doc/dev/threat-model.md lists.
var escapes = []escape{
	{name: "an open shell on a terminal", open: "$S -tt 'exec bash -c \"sleep 7701; true\"'", held: true, tty: true,
		seen: "sleep 7701"},
	{name: "a shell without a terminal", open: "$S 'sleep 7702; true'", held: true, seen: "sleep 7702"},
	{name: "a shell that traps TERM and HUP, on a terminal", open: "$S -tt \"trap '' TERM HUP; sleep 7703; true\"",
		held: true, tty: true, seen: "sleep 7703"},
	{name: "a shell that traps TERM and HUP, without", open: "$S \"trap '' TERM HUP; sleep 7704; true\"", held: true,
		seen: "sleep 7704"},
	{name: "a logged-out nohup", open: "$S 'nohup sleep 7705 >/dev/null 2>&1 </dev/null &'", seen: "sleep 7705"},
	{name: "a logged-out setsid", open: "$S 'setsid -f sleep 7706 >/dev/null 2>&1 </dev/null'", seen: "sleep 7706"},
	{name: "a double fork that traps TERM",
		open: "$S '(trap \"\" TERM HUP; setsid sh -c \"sleep 7707; true\" >/dev/null 2>&1 </dev/null &) &'",
		seen: "sleep 7707"},
	{name: "a ControlMaster",
		open: "$S -M -S /home/alice/master -fN && ssh -S /home/alice/master postgres@localhost 'setsid -f sleep 7708 " +
			">/dev/null 2>&1 </dev/null'", seen: "sleep 7708"},
	{name: "sftp", open: "$S -s sftp", held: true, seen: "sftp-server"},
	{name: "-N -L", open: "$S -N -L 7709:localhost:22", held: true, seen: "sshd(-session)?: postgres$"},
	{name: "tmux", open: "$S 'tmux -L pim new-session -d \"sleep 7710\"'", seen: "sleep 7710"},
	{name: "systemd-run --user", open: "$S 'systemd-run --user sleep 7711'", refused: true, seen: "sleep 7711"},
	{name: "at", open: "$S 'echo sleep 7712 | at now'", refused: true, seen: "sleep 7712"},
	{name: "cron", open: "$S 'echo \"* * * * * sleep 7713\" | crontab -'", refused: true, seen: "sleep 7713"},
	{name: "a fork storm: each child leaves before it is looked at", seen: "sleep 7722", // about ten run at a time
		open: `$S 'H="timeout 1 sleep 7722 & sleep 0.1; setsid -f sh -c \"\$H\""; export H; setsid -f sh -c "$H" >/dev/null 2>&1 </dev/null'`},
	{name: "linger enabled by hand",
		open: "sudo -n loginctl enable-linger postgres; $S 'systemd-run --user sleep 7723'", refused: true,
		seen: "sleep 7723"},
	{name: "sudo", open: "sudo -n -u postgres sleep 7714", held: true, seen: "^ *[0-9]+ postgres .*sleep 7714"},
	{name: "sudo on a terminal", open: "sudo -n -u postgres sleep 7715", held: true, tty: true,
		seen: "^ *[0-9]+ postgres .*sleep 7715"},
	{name: "sudo -b", open: "sudo -n -b -u postgres sleep 7716 >/dev/null 2>&1 </dev/null",
		seen: "^ *[0-9]+ postgres .*sleep 7716"},
	{name: "sudo -i", open: "sudo -n -i sleep 7717", held: true, tty: true, seen: "^ *[0-9]+ root .*sleep 7717"},
	{name: "sudo su -", open: "sudo -n su - -c 'sleep 7718; true'", held: true, tty: true,
		seen: "^ *[0-9]+ root .*sleep 7718"},
	{name: "sudo runuser -l", open: "sudo -n runuser -l postgres -c 'sleep 7719; true'", held: true,
		seen: "^ *[0-9]+ postgres .*sleep 7719"},
	{name: "sudo, logged out with setsid", open: "sudo -n setsid -f sleep 7720 >/dev/null 2>&1 </dev/null",
		seen: "^ *[0-9]+ root .*sleep 7720"},
	{name: "sudo that traps TERM and HUP", open: "sudo -n sh -c \"trap '' TERM HUP; sleep 7721; true\"", held: true,
		tty: true, seen: "^ *[0-9]+ root .*sleep 7721"},
	{name: "sudo -i as an account that no role names", open: "sudo -n -iu deploy sleep 7724", held: true, tty: true,
		seen: "^ *[0-9]+ deploy .*sleep 7724"},
	{name: "sudo with another group", open: "sudo -n -g adm setsid -f sleep 7725" + detached, seen: "sleep 7725"},
	{name: "an exempt account's sudo -i", open: "sudo -n -u backup sudo -n -i setsid -f sleep 7726" + detached,
		seen: "^ *[0-9]+ root .*sleep 7726"},
	{name: "the exemption of the role's account", open: "$S 'sudo -n systemd-run sleep 7727'", refused: true, seen: "sleep 7727"},
	{name: "the DHCP client's name", open: "sudo -n setsid -f /opt/dhclient -c 'sleep 7728; true'" + detached, seen: "sleep 7728"},
	{name: "the DHCP client without root", open: "sudo -n -u deploy setsid -f dhclient -c 'sleep 7729; true'" + detached,
		seen: "sleep 7729"},
	{name: "another program at the DHCP client's path", seen: "sleep 7730",
		open: `sudo -n unshare -m sh -c "mount --bind /opt/dhclient /usr/sbin/dhclient; setsid -f dhclient -c 'sleep 7730; true'"` + detached},
}

const detached = " >/dev/null 2>&1 </dev/null"

// prepareEscapes is a shell script that prepares a host for the escapes. It adds two exempt accounts, and installs a
// shell as the DHCP client.
const prepareEscapes = `set -e
cp /bin/sh /usr/sbin/dhclient; cp /bin/sh /opt/dhclient
echo 'backup,postgres ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/jobs; chmod 440 /etc/sudoers.d/jobs
cat >>/etc/pim-ssh/host.yaml <<END
exempt: [{account: backup, keep_sudoers: true}, {account: postgres, keep_sudoers: true}]
accept: [exemption_reachable postgres]
END
pim-hostd enforce; runuser -u postgres -- sudo -n true`

// kind classifies an escape for sampleRows: by whether it uses sudo, has a terminal, stays in the foreground, and is
// refused.
func (s escape) kind() string {
	return fmt.Sprint(strings.HasPrefix(s.open, "sudo"), s.tty, s.held, s.refused)
}

// Each escape is started, then all our programs are killed and masked and the network is cut. After the end nothing may
// start and nothing may live. This runs on an ordinary machine, and with one escape of each kind on one with hybrid
// cgroups whose logind was dead before anybody logged in. In `make soak` all escapes run there too, and there are
// machines with only one of the two.
func TestGrantEndsOnTimeWithAllDaemonsKilledAndNetworkCut(t *testing.T) {
	parallel(t)
	machines := []struct {
		sentence           string
		hybrid, logindDead bool
	}{
		{"an ordinary machine", false, false}, {"a cgroup-hybrid machine, its logind dead before login", true, true},
		{"logind dead before login", false, true}, {"a cgroup-hybrid machine", true, false},
	}
	if !soak.On {
		machines = machines[:2]
	}
	for _, m := range machines {
		t.Run(m.sentence, func(t *testing.T) {
			t.Parallel()
			var s *hostLab
			tried := escapes
			if m.hybrid {
				s = newBareHostLab(t, onlyHybrid)
				s.bootEnforcing(t, hybridHost)
				tried = sampleRows(t, escapes, escape.kind)
			} else {
				s = newHostLab(t, 1)
			}
			s.expireOnDeadSystem(t, s.hosts[0], m.logindDead, tried)
		})
	}
}

func (s *hostLab) expireOnDeadSystem(t *testing.T, host string, logindDead bool, shapes []escape) {
	s.root(t, host, prepareEscapes).Want(t, 0)
	s.AwaitSSHD(t, host)
	if logindDead {
		s.root(t, host, "systemctl mask --now --runtime systemd-logind.service").Want(t, 0)
	}
	// Two grants overlap. A sudo run with a long option belongs to both, and must end when the first one does.
	key := newKey(t)
	first := s.deployment.Dossier("alice", "db-admin", hostName(host), 600, key, "bob")
	other := s.deployment.Dossier("alice", "root", hostName(host), 900, key, "bob", "carol")
	s.awaitGrant(t, host, s.addGrantProof(t, host, first))
	s.awaitGrant(t, host, s.addGrantProof(t, host, other))
	login := "ssh " + strings.Join(s.putKey(t, host, "k", key, s.deployment.Certificate(first, key, nil)), " ") +
		" postgres@localhost"

	s.openEscapes(t, host, login, shapes)
	s.root(t, host, "systemctl daemon-reload").Want(t, 0)
	if !logindDead {
		s.root(t, host, "systemctl restart systemd-logind").Want(t, 0)
	}
	s.wantAllInUnit(t, host, len(slices.DeleteFunc(slices.Clone(shapes), func(s escape) bool { return s.refused })))

	first, grant := s.endSoon(t, host, first)
	s.putKey(t, host, "k", key, s.deployment.Certificate(first, key, nil))
	s.killEverything(t, host)
	left := time.Until(grant.Until.Std())
	t.Logf("everything of ours is dead and the network cut %v before the end", left.Round(time.Second))
	if left > 0 && s.processesMatching(t, host, "sleep 77[0-9][0-9]") == "" && time.Now().Before(grant.Until.Std()) {
		t.Error("the death of the agent ended what ran")
	}

	until(grant.Until, startsUntil) // a login that was approved just before the end may still start
	for _, line := range []string{login + " id", "sudo -n -u postgres id", "sudo -n id"} {
		if got := s.ExecAs(t, host, "alice", "sh", "-c", line); got.Code == 0 || strings.Contains(got.Out, "uid=") {
			t.Errorf("started after the end: %s\n%s", line, got.Out)
		}
	}
	until(grant.Until, endsBy)
	if left := s.processesMatching(t, host, "sleep 77[0-9][0-9]|sftp-server|sshd(-session)?: postgres|tmux -L pim"); left != "" {
		t.Errorf("alive 5 s after the end:\n%s", left)
	}
	if got := s.ExecAs(t, host, "alice", "sh", "-c",
		"ssh -S /home/alice/master -o BatchMode=yes postgres@localhost id"); got.Code == 0 {
		t.Error("the ControlMaster opened a session after the end")
	}
	if rule := s.root(t, host, "ls /run/pim-ssh/sudoers.d/").Out; strings.Contains(rule, grant.Stem.SudoersFile()) {
		t.Errorf("the grant's sudoers file outlived it: %s", rule)
	}
}

// openEscapes starts the given escapes, and waits until each one that is not refused has a process.
func (s *hostLab) openEscapes(t *testing.T, host, login string, shapes []escape) {
	t.Helper()
	there := map[string]string{}
	for _, shape := range shapes {
		line := "S='" + strings.ReplaceAll(login, "'", `'\''`) + "'; " +
			strings.Replace(shape.open, "sudo -n", "sudo --non-interactive", 1)
		switch {
		case shape.tty:
			s.BeginLab(t, "exec", host, "--as", "alice", "-t", "--", "sh", "-c", line)
		case shape.held:
			s.BeginLab(t, "exec", host, "--as", "alice", "--", "sh", "-c", line)
		default:
			s.ExecAs(t, host, "alice", "sh", "-c", line)
		}
		if !shape.refused {
			there[shape.name] = shape.seen
		}
	}
	s.awaitProcesses(t, host, there)
}

// wantAllInUnit checks that every process of the escapes is in a grant's systemd unit, that there are no fewer than
// least, and that logind has no session of postgres or root.
func (s *hostLab) wantAllInUnit(t *testing.T, host string, least int) {
	t.Helper()
	s.awaitNoProcess(t, host, `sshd[-a-z]*: .* \[net\]`) // a connection that is still authenticating is in sshd's own unit
	seen := 0
	const elevated = `ps -eo pid,user:12,cgroup:200,args | awk '$4 == "sleep" && $5 ~ /^77/ || $4 ~ /sftp-server$/ || $4 ~ /^sshd(-session)?:$/ && $5 ~ /^postgres/'`
	for line := range strings.Lines(s.root(t, host, elevated).Out) {
		seen++
		if !strings.Contains(line, "pim-g-") {
			t.Errorf("outside every grant's unit: %s", line)
		}
	}
	if seen < least {
		t.Errorf("only %d elevated processes seen", seen)
	}
	if sessions := s.root(t, host,
		"loginctl list-sessions --no-legend 2>/dev/null | grep -E 'postgres|root' || true").Out; sessions != "" {
		t.Errorf("logind holds sessions of governed accounts:\n%s", sessions)
	}
}

func seconds(d time.Duration) statement.Seconds { return statement.Seconds(d / time.Second) }

func hostName(machine string) statement.HostName { return statement.HostName(machine) }
