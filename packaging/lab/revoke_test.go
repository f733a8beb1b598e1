//go:build lab && slow

package lab

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// Each way to end a grant before its window ends also ends what runs under it, on all of its hosts, and nothing else.
// The person who ends it sees on how many hosts it has ended. BenchmarkRevoke measures how soon.
func TestEndingGrantEarlyKillsOnlyItsSessionsOnAllHosts(t *testing.T) {
	parallel(t)
	s := fullLab{labtest.Up(t)}
	t.Run("revoked by an operator", s.revoked)
	t.Run("revoked while a host is cut off", s.revokeWhileCutOff)
	t.Run("root has no network", s.rootHasNoNetwork)
	t.Run("revoked while the agent or its uplink is dead or stopped", s.revokedWhileDown)
	t.Run("returned by its holder", s.returned)
	t.Run("ended by a policy under which she may not ask", s.endedByPolicy)
	t.Run("a blocked key no longer opens its own account", s.keyBlocked)
}

// keyBlocked is a quick check that a host refuses a blocked key. TestBlockedKeyCannotLogInToAnyAccount, in `make soak`,
// has the thorough checks.
func (s fullLab) keyBlocked(t *testing.T) {
	s.ssh(t, "mallory", "db1", "true").Want(t, 0)
	s.pim(t, "dave", "block", "mallory", "--why", "stolen").Want(t, 0)
	wait.Within(t, "db1 to refuse the key", time.Minute,
		func() bool { return s.ssh(t, "mallory", "db1", "true").Code == 255 })
	s.ssh(t, "erin", "db1", "true").Want(t, 0)
}

// revocationEscapes are ways to keep a process running on db1 despite a revocation. alice starts each from desk.
var revocationEscapes = []struct{ name, open, seen string }{
	{"ssh, trapping TERM and HUP", `ssh -tt postgres@db1 "trap '' TERM HUP; sleep 7911; true"`, "sleep 7911"},
	{"sudo, trapping TERM and HUP",
		`ssh -tt alice@db1 "sudo -n -u postgres sh -c \"trap '' TERM HUP; sleep 7912; true\""`, "sleep 7912"},
	{"a ControlMaster's session",
		`ssh -M -S ~/master -fN postgres@db1 && ssh -S ~/master postgres@db1 "sleep 7913; true"`, "sleep 7913"},
	{"a logged-out setsid", `ssh postgres@db1 "setsid -f sleep 7914 >/dev/null 2>&1 </dev/null"`, "sleep 7914"},
}

func (s fullLab) revoked(t *testing.T) {
	kept := s.grant(t, "erin", "db-admin@db1", "10m", "bob")
	s.awaitSuccess(t, "db1", "erin", "sudo -n -u postgres true")
	s.BeginLab(t, "exec", "db1", "--as", "erin", "--", "sudo", "-n", "-u", "postgres", "sleep", "7919")
	s.awaitRunning(t, "db1", "sleep 7919")
	id := s.openEscapes(t)
	s.pim(t, "dave", "revoke", id, "--why", "enough", "--no-wait").Want(t, 0)
	s.awaitEscapesGone(t)
	s.wantNoAccess(t, "alice", "db1", "postgres")
	s.As(t, "alice", "ssh", "-S", "/home/alice/master", "-o", "ControlMaster=no", "-o", "BatchMode=yes", "postgres@db1",
		"id").Want(t, 255)
	if len(s.running(t, "db1", "sleep 7919")) == 0 {
		t.Error("erin's session ended with alice's grant")
	}
	s.pim(t, "erin", "cancel", kept).Ended(t)
}

// openEscapes gives alice a grant on db1, starts all of revocationEscapes under it, and returns the grant's id.
func (s fullLab) openEscapes(t testing.TB) (grant string) {
	t.Helper()
	grant = s.grant(t, "alice", "db-admin@db1", "10m", "bob")
	s.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres true")
	for _, shape := range revocationEscapes {
		s.BeginLab(t, "as", "alice", "--", "sh", "-c", shape.open)
		s.awaitRunning(t, "db1", shape.seen)
	}
	return grant
}

func (s fullLab) awaitEscapesGone(t testing.TB) {
	t.Helper()
	for _, shape := range revocationEscapes {
		wait.Within(t, shape.name+" gone", time.Minute, func() bool {
			return len(s.running(t, "db1", shape.seen)) == 0
		})
	}
}

// onBoth gives alice a grant on both hosts, with two sessions on each.
func (s fullLab) onBoth(t *testing.T) string {
	t.Helper()
	id := s.grant(t, "alice", "root@db1,web1", "10m", "bob", "carol")
	for _, host := range bothHosts {
		s.awaitSuccess(t, host, "alice", "sudo -n true")
		s.BeginLab(t, "exec", host, "--as", "alice", "--", "sudo", "-n", "sh", "-c",
			"trap 'exit 0' TERM; while :; do sleep 0.5; done")
		s.BeginLab(t, "exec", host, "--as", "alice", "--", "sudo", "-n", "sleep", "7981")
		s.awaitRunning(t, host, "sleep 7981")
	}
	return id
}

var bothHosts = []string{"db1", "web1"}

// returned checks that when both hosts have confirmed a returned grant, its sessions really have ended.
func (s fullLab) returned(t *testing.T) {
	id := s.onBoth(t)
	s.pim(t, "erin", "cancel", id).Refused(t)
	output := s.pim(t, "alice", "cancel", id).Want(t, 0).Err
	if !regexp.MustCompile(`confirmed by every host \(db1, web1\); 4 open sessions ended`).MatchString(output) {
		t.Errorf("cancel printed\n%s", output)
	}
	for _, host := range bothHosts {
		if alive := s.running(t, host, "sleep 7981"); len(alive) > 0 {
			t.Errorf("%s reported the end, and %v live", host, alive)
		}
	}
	if o := s.showJSON(t, "frank", id); o["phase"] != "returned" || o["ended_by"] != "alice" ||
		len(o["ended_on"].([]any)) != 2 {
		t.Errorf("frank sees %v", o)
	}
	if held := s.As(t, "alice", "ssh-add", "-L").Out; strings.Contains(held, id) {
		t.Errorf("the certificate is still in her ssh-agent:\n%s", held)
	}
	s.wantNoAccess(t, "alice", "db1", "root")
}

func (s fullLab) revokeWhileCutOff(t *testing.T) {
	id := s.onBoth(t)
	s.Cut(t, "web1")
	output := s.pim(t, "dave", "revoke", id, "--why", "enough").Want(t, 5).Err
	for _, want := range []string{"confirmed by 1 of 2 hosts (db1); 2 open sessions ended",
		"revoked, not yet confirmed by web1; sessions there may run until 2",
		"web1 has not confirmed: it last reached a broker 2"} {
		if !strings.Contains(output, want) {
			t.Errorf("want %q in\n%s", want, output)
		}
	}
	s.awaitOutput(t, "web1 has not reported the end", "frank", "audit", "show", id).Want(t, 8)
	s.Heal(t, "web1")
	s.pim(t, "dave", "revoke", id, "--wait", "1m").Want(t, 0)
	wait.Within(t, "web1's report", time.Minute, func() bool {
		shown, _ := s.showJSON(t, "frank", id)["ended_on"].([]any)
		return len(shown) == 2
	})
}

func (s fullLab) endedByPolicy(t *testing.T) {
	id := s.grant(t, "erin", "db-admin@db1", "10m", "gwen")
	s.awaitSuccess(t, "db1", "erin", "sudo -n -u postgres true")
	s.BeginLab(t, append([]string{"as", "erin", "--"},
		sshLine("postgres@db1", "trap '' TERM HUP; sleep 7941; true")...)...)
	s.awaitRunning(t, "db1", "sleep 7941")
	s.As(t, "dave", "sed", "-i", "s/engineers: .alice, erin./engineers: [alice]/", "policy.yaml").Want(t, 0)
	output := s.pim(t, "dave", "policy", "sign", "policy.yaml", "--out", "chain2").Want(t, 0).Err
	if !strings.Contains(output, "erin can no longer request db-admin") {
		t.Errorf("the change in words:\n%s", output)
	}
	s.pim(t, "dave", "policy", "propose", "chain2").Want(t, 0)
	wait.Within(t, "her session gone", time.Minute, func() bool {
		return len(s.running(t, "db1", "sleep 7941")) == 0
	})
	if o := s.showJSON(t, "frank", id); o["phase"] != "revoked" || o["ended_by"] != "" {
		t.Errorf("frank sees %v", o)
	}
	s.wantNoAccess(t, "erin", "db1", "postgres")
	s.pim(t, "erin", "request", "db-admin@db1", "--why", "again").Want(t, 4)
}
