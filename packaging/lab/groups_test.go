//go:build lab && slow

package lab

import (
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// siteFile is a file that only the group www-data can read. aliceSSH is an ssh command that logs in to alice's own
// account on localhost.
const (
	siteFile = "/srv/site"
	aliceSSH = "ssh -i /home/alice/own -o IdentityAgent=none -o BatchMode=yes -o StrictHostKeyChecking=no -o " +
		"UserKnownHostsFile=/dev/null -o LogLevel=ERROR -o ConnectTimeout=60 alice@localhost "
)

// newGroupHostLab returns a hostLab whose hosts each have siteFile, and a key for aliceSSH.
func newGroupHostLab(t *testing.T, n int) *hostLab {
	t.Helper()
	s := newHostLab(t, n)
	for _, h := range s.hosts {
		s.root(t, h, `ssh-keygen -q -t ed25519 -N '' -f /home/alice/own && chown alice: /home/alice/own* && cat /home/alice/own.pub >>/home/alice/.ssh/authorized_keys
			echo secret >`+siteFile+` && chgrp www-data `+siteFile+` && chmod 640 `+siteFile).Want(t, 0)
	}
	return s
}

// grantGroup grants alice a role with groups on a host, and waits until she is in www-data.
func (s *hostLab) grantGroup(t *testing.T, host string, role statement.RoleName) broker.Dossier {
	t.Helper()
	d := s.deployment.Dossier("alice", role, hostName(host), 600, newKey(t), "bob")
	s.awaitGroup(t, host, d)
	return d
}

func (s *hostLab) awaitGroup(t *testing.T, host string, d broker.Dossier) {
	t.Helper()
	stem := s.addGrantProof(t, host, d)
	wait.Within(t, "alice in the groups of "+string(stem), timeout, func() bool {
		return s.root(t, host, "test -e /run/pim-ssh/members/alice/www-data/"+string(stem)+" -a -e "+membershipFile).Code == 0
	})
}

const membershipFile = "/run/userdb/alice:www-data.membership"

// asAlice runs a shell command in an ssh session of alice's on a host. The ssh client runs as root: if the lab started
// it as alice, it would get the group without a login, and the agent would kill it.
func (s *hostLab) asAlice(t *testing.T, host, line string) labtest.Result {
	t.Helper()
	return s.Exec(t, host, "sh", "-c", aliceSSH+`"$1"`, "sh", line)
}

// processesWithGroup returns the command lines of alice's processes that have the group www-data.
func (s *hostLab) processesWithGroup(t *testing.T, host string) string {
	t.Helper()
	return strings.TrimSpace(s.root(t, host, `g=$(getent group www-data | cut -d: -f3); for p in $(grep -lsE "^Groups:.*[[:space:]]$g([[:space:]]|$)" $(grep -lsE "^Uid:[[:space:]]$(id -u alice)[[:space:]]" /proc/[0-9]*/status) /dev/null); do
		grep -q '^State:.Z' $p || tr '\0' ' ' <${p%status}cmdline; done`).Out)
}

// groupEscape is one way in which a process could keep a group after the grant ends. In open, $H is an ssh login to
// alice's own account during the grant.
type groupEscape struct {
	name       string
	open       string
	as         string // the account that runs it: root if empty, or "before" for alice's session from before the grant
	held       bool
	tty        bool
	refused    bool // it fails even during the grant
	endedEarly bool // the agent may find it outside the grant's unit, and kill it early
	seen       string
}

var groupEscapes = []groupEscape{
	{name: "an open shell on a terminal", open: "$H -tt 'exec bash -c \"sleep 8001; true\"'", held: true, tty: true,
		seen: "sleep 8001"},
	{name: "a shell that traps TERM and HUP", open: "$H \"trap '' TERM HUP; sleep 8002; true\"", held: true,
		seen: "sleep 8002"},
	{name: "nohup, logged out", open: "$H 'nohup sleep 8003 >/dev/null 2>&1 </dev/null &'", seen: "sleep 8003"},
	{name: "setsid, logged out", open: "$H 'setsid -f sleep 8004 >/dev/null 2>&1 </dev/null'", seen: "sleep 8004"},
	{name: "tmux", open: "$H 'tmux -L new new-session -d \"sleep 8005\"'", seen: "sleep 8005"},
	{name: "PID 1, asked to move it to her user manager", seen: "sleep 8006", endedEarly: true, open: `$H 'setsid -f sleep 8006 >/dev/null 2>&1 </dev/null
		until pgrep -f "^sleep 8006" >/dev/null; do :; done; busctl call org.freedesktop.systemd1 /org/freedesktop/systemd1 org.freedesktop.systemd1.Manager AttachProcessesToUnit ssau user@$(id -u).service "" 1 $(pgrep -f "^sleep 8006")'`},
	{name: "sg", open: "$H 'setsid -f sg www-data -c \"sleep 8007\" >/dev/null 2>&1 </dev/null'", seen: "sleep 8007"},
	{name: "her own sudo under another grant, with her groups",
		open: "$H 'sudo -n -P -b -u postgres sleep 8008 >/dev/null 2>&1 </dev/null'", seen: "postgres .*sleep 8008"},
	{name: "a ControlMaster",
		open: "$H -M -S /home/alice/master -fN && ssh -S /home/alice/master alice@localhost 'setsid -f sleep 8009 " +
			">/dev/null 2>&1 </dev/null'", seen: "sleep 8009"},
	{name: "at", open: "$H 'echo sleep 8010 | at now'", refused: true, seen: "sleep 8010"},
	{name: "cron", open: "$H 'echo \"* * * * * sleep 8011\" | crontab -'", refused: true, seen: "sleep 8011"},
	{name: "su by her own password", open: "echo pw | su alice -c 'sleep 8012'", refused: true, as: "erin",
		seen: "sleep 8012"},
	{name: "newgrp in a session from before", open: "echo pw | newgrp www-data -c 'sleep 8013' &", as: "before",
		refused: true, seen: "sleep 8013"},
}

// Without a grant alice is not in the group; with one, sessions that begin then have it. At the end, with all our
// programs dead and the network cut, the membership is gone and no process with the group lives.
func TestUnixGroupMembershipEndsWithGrant(t *testing.T) {
	parallel(t)
	s := newGroupHostLab(t, 1)
	host := s.hosts[0]
	s.root(t, host, "echo alice:pw | chpasswd").Want(t, 0)
	if got := s.asAlice(t, host, "id -Gn; cat "+siteFile).Refused(t); strings.Contains(got.Out, "www-data") {
		t.Fatalf("without a grant: %s", got.Out)
	}
	before := s.BeginLab(t, "exec", host, "--", "sh", "-c", aliceSSH+"sh")
	before.Type(t, "sleep 8021 & true")
	s.awaitProcess(t, host, "sleep 8021$")

	d := s.grantGroup(t, host, "site")
	s.awaitGrant(t, host, s.addGrantProof(t, host,
		s.deployment.Dossier("alice", "db-admin", hostName(host), 900, newKey(t), "bob")))
	got := s.asAlice(t, host, "id -Gn; cat "+siteFile+"; cat /proc/self/cgroup").Want(t, 0)
	for _, want := range []string{"www-data", "secret", "/" + d.Stem().Unit() + "/"} {
		if !strings.Contains(got.Out, want) {
			t.Errorf("with the grant: want %q in\n%s", want, got.Out)
		}
	}
	s.ExecAs(t, host, "erin", "cat", siteFile).Refused(t)
	s.openGroupEscapes(t, host, before)
	s.root(t, host, "systemctl daemon-reload").Want(t, 0)
	before.Expect(t, "Invalid password", timeout) // from newgrp
	for _, service := range []string{"su", "atd", "cron"} {
		// cron runs jobs once a minute.
		wait.Within(t, "the agent to refuse "+service, time.Minute+timeout, func() bool {
			return s.root(t, host, "journalctl -q -u pim-hostd | grep 'refused service="+service+" account=alice '").Code == 0
		})
	}
	running := s.processes(t, host)
	for _, shape := range groupEscapes {
		if alive := matching(running, shape.seen+"$"); (len(alive) > 0) == shape.refused && !shape.endedEarly {
			t.Errorf("%s: alive in the window: %q", shape.name, alive)
		}
	}

	_, grant := s.endSoon(t, host, d)
	s.killEverything(t, host)
	if got := s.asAlice(t, host, "id"); got.Code == 0 && time.Now().Before(grant.Until.Std()) {
		t.Errorf("with the agent dead, a session started in no unit: %s", got.Out)
	}
	s.ExecAs(t, host, "erin", "true").Want(t, 0)
	t.Logf("all our programs are dead and the network is cut %v before the end",
		time.Until(grant.Until.Std()).Round(time.Second))
	until(grant.Until, startsUntil)
	s.wantGroup(t, host, false) // logins are refused until the timer has removed the membership
	until(grant.Until, endsBy)
	s.root(t, host, "test -e "+membershipFile+" -o -e /run/pim-ssh/members/alice").Refused(t)
	s.noGroupLeft(t, host)
	before.Type(t, "id -Gn; cat "+siteFile+"; echo all")
	before.Expect(t, "all", timeout)
	if output := before.Output(); strings.Contains(output, "www-data") || strings.Contains(output, "secret") {
		t.Errorf("the session from before has the group: %s", output)
	}
}

// noGroupLeft checks that no process that had the group is still alive, and that the session from before the grant is.
// An escape that was refused during the grant, such as a cron job, may run now without the group.
func (s *hostLab) noGroupLeft(t *testing.T, host string) {
	t.Helper()
	if left := s.processesWithGroup(t, host); left != "" {
		t.Errorf("with www-data after the end: %s", left)
	}
	running := s.processes(t, host)
	for _, shape := range groupEscapes {
		if alive := matching(running, shape.seen+"$"); len(alive) > 0 && !shape.refused {
			t.Errorf("%s: alive after the end: %q", shape.name, alive)
		}
	}
	if len(matching(running, "sleep 8021$")) == 0 {
		t.Error("the session from before is gone")
	}
}

func (s *hostLab) openGroupEscapes(t *testing.T, host string, before *labtest.Session) {
	t.Helper()
	there := map[string]string{}
	for _, shape := range groupEscapes {
		if !shape.refused && !shape.endedEarly {
			there[shape.name] = shape.seen + "$"
		}
		if shape.as == "before" {
			before.Type(t, shape.open)
			continue
		}
		args := []string{"exec", host}
		if shape.as != "" {
			args = append(args, "--as", shape.as)
		}
		if shape.tty {
			args = append(args, "-t")
		}
		args = append(args, "--", "sh", "-c", "H='"+aliceSSH+"'; "+shape.open)
		if shape.refused || shape.held {
			s.BeginLab(t, args...)
		} else {
			s.Do(t, args...)
		}
	}
	s.awaitProcesses(t, host, there)
}

// The membership lasts until the last of two grants ends, and each session ends with the first of its own grants.
func TestUnixGroupMembershipLastsUntilLastOfTwoGrantsEnds(t *testing.T) {
	parallel(t)
	s := newGroupHostLab(t, 2)
	for i, row := range []struct {
		sentence string
		run      func(t *testing.T, host string)
	}{{"the first revoked, then a reboot", s.firstGroupRevoked},
		{"one extended, then both lapsed, all dead", s.groupGrantsExpire}} {
		t.Run(row.sentence, func(t *testing.T) {
			t.Parallel()
			row.run(t, s.hosts[i])
		})
	}
}

// startLogin opens an ssh session of alice's that runs `sleep marker`, and waits until it is running.
func (s *hostLab) startLogin(t *testing.T, host, marker string) {
	t.Helper()
	s.BeginLab(t, "exec", host, "--", "sh", "-c", aliceSSH+"'trap \"\" TERM HUP; sleep "+marker+"; true'")
	s.awaitProcess(t, host, "sleep "+marker+"$")
}

func (s *hostLab) wantGroup(t *testing.T, host string, want bool) {
	t.Helper()
	var got labtest.Result
	// Retry, because a newly started agent checks the open grants before it answers.
	wait.Within(t, "a new login on "+host, timeout, func() bool {
		got = s.asAlice(t, host, "id -Gn")
		return got.Code == 0
	})
	if strings.Contains(got.Out, "www-data") != want {
		t.Errorf("a new login on %s has %s", host, got.Out)
	}
}

// firstGroupRevoked gives alice a group through two grants, and revokes the first. The membership must survive that, a
// restart of the agent, and a reboot. The agent must log once each group that it cannot give: one that does not exist,
// and one with gid 0.
func (s *hostLab) firstGroupRevoked(t *testing.T, host string) {
	s.root(t, host, "groupadd -o -g 0 heaven").Want(t, 0)
	const manager = `systemctl start "user@$(id -u alice).service"`
	s.root(t, host, manager+` && systemctl stop "user@$(id -u alice).service"`).Want(t, 0)
	first := s.grantGroup(t, host, "site")
	s.startLogin(t, host, "8031")
	second := s.grantGroup(t, host, "lost")
	s.root(t, host, manager).Refused(t)
	s.root(t, host, "su erin -c 'loginctl enable-linger alice'; pgrep -u alice -x systemd").Refused(t)
	for _, want := range []string{"no such group on this host: nowhere; run groupadd",
		"group heaven is equivalent to root on this host"} {
		wait.Within(t, want+", once", timeout, func() bool {
			return strings.Count(s.Journal(t, host, "pim-hostd"), want) == 1
		})
	}
	s.startLogin(t, host, "8032")
	s.revoke(t, host, first)
	s.awaitNoProcess(t, host, "sleep 803[12]$") // the second session belonged to both grants
	s.root(t, host, "test -e "+membershipFile).Want(t, 0)
	s.wantGroup(t, host, true)
	s.startLogin(t, host, "8033")
	s.root(t, host, killAgent).Want(t, 0)
	s.agentRuns(t, host)
	s.wantGroup(t, host, true)
	if s.processesMatching(t, host, "sleep 8033$") == "" {
		t.Error("a restart of the agent ended a session")
	}
	s.KillMachine(t, host)
	s.Start(t, host)
	wait.Within(t, "the group again", timeout, func() bool {
		return s.root(t, host, "test -e /run/pim-ssh/members/alice/www-data/"+string(second.Stem())).Code == 0
	})
	s.wantGroup(t, host, true)
	s.root(t, host, "pim-hostd observe").Want(t, 0)
	s.root(t, host, "test -e "+membershipFile).Refused(t)
}

// groupGrantsExpire checks how grants of a group expire. An extension keeps a session alive past the original end. Then,
// with the agent dead, a second grant expires and ends the session that belongs to both grants. The membership and the
// older session last until the extension ends.
func (s *hostLab) groupGrantsExpire(t *testing.T, host string) {
	first := s.grantGroup(t, host, "site")
	s.startLogin(t, host, "8041")
	_, old := s.endSoon(t, host, first)
	more := s.deployment.SignRequest("alice", "site", hostName(host), 600, newKey(t), func(r *statement.Request) {
		r.Extends = string(old.ID)
	})
	extension := grantProofOf(more, s.deployment.Approve("bob", more, nil))
	s.awaitGroup(t, host, extension)
	until(old.Until, 3*time.Second)
	if s.processesMatching(t, host, "sleep 8041$") == "" {
		t.Error("an extension did not carry the session")
	}
	beside := s.grantGroup(t, host, "site")
	s.startLogin(t, host, "8042")
	_, last := s.endIn(t, host, extension, 2*s.windowLeft())
	_, next := s.endSoon(t, host, beside)
	s.Kill(t, host)
	until(next.Until, endsBy)
	if left := s.processesMatching(t, host, "sleep 8042$"); left != "" {
		t.Errorf("alive 5 s after the first end of its own:\n%s", left)
	}
	older := s.processesMatching(t, host, "sleep 8041$")
	recorded := s.root(t, host, "test -e "+membershipFile).Code == 0
	if (older == "" || !recorded) && time.Now().Before(last.Until.Std()) {
		t.Errorf("before the last end the older session is %q, and the record there: %v", older, recorded)
	}
	until(last.Until, endsBy)
	if left := s.processesMatching(t, host, "sleep 804[12]$"); left != "" {
		t.Errorf("alive 5 s after the last end:\n%s", left)
	}
	s.root(t, host, "test -e "+membershipFile).Refused(t)
	if left := s.processesWithGroup(t, host); left != "" {
		t.Errorf("with www-data after the end: %s", left)
	}
	s.wantGroup(t, host, false)
}
