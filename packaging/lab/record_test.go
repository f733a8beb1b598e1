//go:build lab && slow

package lab

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

const (
	auditLogDir = "/var/lib/pim-ssh/broker/record/"
	seenHead    = "/var/lib/pim-ssh/host/checkpoint"
)

// People do things on a host, and the brokers' record must have them: what ran under a grant, by sudo's own log and in
// its session, also while the host was cut off; what a window left behind; what is privileged without a grant. Reports
// that root on the host removed leave a gap, and every broker raises an alarm. Then the attacker has b1's disk and log
// key.
func TestHostActivityReachesAuditLog(t *testing.T) {
	parallel(t)
	s := fullLab{labtest.Up(t, "--off", "web1")}
	id := s.grant(t, "alice", "db-admin@db1", "30m", "bob")
	s.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres true")
	t.Run("command lines", func(t *testing.T) { s.commandLines(t, id) })
	t.Run("the runs of two people at once", s.concurrentRuns)
	t.Run("what sudo refused", s.refusedBySudo)
	t.Run("what ran while the host was cut off", s.runsWhileCutOff)
	t.Run("what root withheld", s.withheldReports)
	s.pim(t, "alice", "cancel", id).Ended(t)
	t.Run("what a window left behind, and what is privileged without one", s.changesLeftBehind)
	t.Run("a host without contact is stale", func(t *testing.T) {
		listed := regexp.MustCompile(`(?m)^db1 .* fresh .*\n(.*\n)*web1 .* stale: `)
		wait.Within(t, "web1, which is off, to be listed as such", 2*timeout, func() bool {
			return listed.MatchString(s.pim(t, "dave", "host", "list").Want(t, 0).Out)
		})
	})
	t.Run("an auditor finds the record sound, and nobody else reads it", s.auditLogVerifies)
	t.Run("everything about one request, with each signature checked", func(t *testing.T) { s.showRequest(t, id) })
	t.Run("reports carry the head that the host has verified", s.reportedHeads)
	t.Run("a byte changed on the broker's disk is named, and a restart makes the record anew", s.changedByte)
	t.Run("a host that was shown another log says so, and the audit names it", s.splitView)
}

func (s fullLab) auditLogVerifies(t *testing.T) {
	if got := s.pim(t, "frank", "audit", "verify").Want(t, 0).Out; !strings.Contains(got, "b1: verified: ") {
		t.Errorf("it says %s", got)
	}
	for _, user := range []string{"alice", "dave", "mallory"} {
		s.pim(t, user, "audit", "verify").Want(t, 3)
	}
}

func (s fullLab) showRequest(t *testing.T, id string) {
	shown := s.pim(t, "frank", "audit", "show", id).Answered(t).Out
	for _, line := range []string{"alice requests db-admin", "valid: alice SHA256:", "bob approve",
		"valid: bob SHA256:", "alice may use db-admin on db1",
		"db1 session opened for postgres", "db1 session closed for postgres", "alice ends the grant early"} {
		if !strings.Contains(shown, line) {
			t.Errorf("it lacks %q:\n%s", line, shown)
		}
	}
}

func (s fullLab) reportedHeads(t *testing.T) {
	heads := 0
	for line := range strings.Lines(s.pim(t, "frank", "audit", "list", "-o", "json").Want(t, 0).Out) {
		var event struct {
			Kind  string
			Proof statement.Proof
		}
		if err := json.Unmarshal([]byte(line), &event); err != nil {
			t.Fatal(err)
		}
		var report statement.Report
		if event.Kind == "HostReported" && statement.DecodeStrict(event.Proof.Payload, &report) == nil &&
			report.Log.Size > 0 {
			heads++
		}
	}
	if heads == 0 {
		t.Error("no report carries a head")
	}
}

func (s fullLab) changedByte(t *testing.T) {
	var got labtest.Result
	// Retry, because db1 may report at any time, and the next event replaces the damaged tile with an intact one.
	if !wait.Poll(timeout, func() bool {
		tile := strings.TrimSpace(s.Exec(t, "b1", "sh", "-c", "cd "+auditLogDir+
			" && find tile/entries -type f | sort | head -n 1").Want(t, 0).Out)
		// A link: writing to it would change the stored events too.
		if plain, isLink := strings.CutSuffix(tile, ".gz"); isLink {
			s.Exec(t, "b1", "sh", "-c", "cd "+auditLogDir+" && zcat "+tile+" >"+plain)
			tile = plain
		}
		s.Exec(t, "b1", "sh", "-c", "printf '!' | dd of="+auditLogDir+tile+" bs=1 seek=300 conv=notrunc,nocreat")
		got = s.pim(t, "frank", "audit", "verify")
		return got.Code == 1 && strings.Contains(got.Err, "the audit log of b1: "+tile) &&
			strings.Contains(got.Err, tile+": event 0: it was changed after it was signed")
	}) {
		t.Errorf("exit code %d, and it says %s%s", got.Code, got.Out, got.Err)
	}
	s.Exec(t, "b1", "systemctl", "restart", "pim-brokerd").Want(t, 0)
	wait.Within(t, "a sound record again", time.Minute, func() bool {
		return s.pim(t, "frank", "audit", "verify").Code == 0
	})
}

// splitView checks that a forked audit log is detected. It gives db1 a checkpoint, signed with b1's key, of a different
// log from the one that everybody else sees.
func (s fullLab) splitView(t *testing.T) {
	key, err := ssh.ParsePrivateKey(s.Get(t, "b1", "/var/lib/pim-ssh/broker/log"))
	if err != nil {
		t.Fatal(err)
	}
	origin, _, _ := strings.Cut(string(s.Get(t, "b1", auditLogDir+"checkpoint")), "\n")
	deployment, err := statement.ParseHash(strings.TrimPrefix(origin, "pim-ssh/"))
	if err != nil {
		t.Fatal(err)
	}
	another, err := logtree.Sign(logtree.Checkpoint{Deployment: deployment,
		LogHead: statement.LogHead{Size: 3, Root: statement.HashOf([]byte("another log"))}}, key)
	if err != nil {
		t.Fatal(err)
	}
	// Stop the socket too, or any connection to it would start an agent that reads the old checkpoint.
	s.Exec(t, "db1", "systemctl", "stop", "pim-hostd.socket", "pim-hostd.service").Want(t, 0)
	s.Put(t, "db1", seenHead, 0o600, another)
	s.Exec(t, "db1", "systemctl", "start", "pim-hostd.service").Want(t, 0)
	wait.Within(t, "db1's journal to tell of it", time.Minute, func() bool {
		return strings.Contains(s.Exec(t, "db1", "journalctl", "-u", "pim-hostd", "-b").Out,
			"A BROKER'S AUDIT LOG CONTRADICTS AN EARLIER CHECKPOINT")
	})
	wait.Within(t, "the audit to name it", time.Minute, func() bool {
		got := s.pim(t, "frank", "audit", "verify")
		return got.Code == 1 && strings.Contains(got.Err, "host db1 was shown an audit log of 3 events") &&
			strings.Contains(got.Err, "host db1 reported")
	})
	if string(s.Get(t, "db1", seenHead)) != string(another) {
		t.Error("db1 has forgotten what it was shown")
	}

}
