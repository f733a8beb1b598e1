package inprocess

import (
	"io/fs"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// One byte of a copy is wrong at a time. The random source has a fixed seed.
func TestAuditVerifyDetectsEachRandomlyCorruptedByte(t *testing.T) {
	s := newDeployment(t, "127.0.0.1:1")
	frank := s.user("frank")
	dir := filepath.Join(t.TempDir(), "copy")
	s.newAuditLog().publish(dir, s.log)
	if out, stderr, code := frank.Run("audit", "verify", "--dir", dir); code != 0 ||
		!strings.Contains(out, ": verified: ") {
		t.Fatalf("exit %d\n%s%s", code, out, stderr)
	}
	var names []string
	s.must(fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if !entry.IsDir() {
			names = append(names, name)
		}
		return err
	}))
	random := mathrand.New(mathrand.NewPCG(42, 6962))
	flips := 1000
	if !soak.On {
		flips = 200
	}
	for i := range flips {
		name := names[i%len(names)]
		path := filepath.Join(dir, name)
		data, err := os.ReadFile(path)
		s.must(err)
		at := random.IntN(len(data))
		by := byte(1 + random.IntN(255))
		data[at] ^= by
		s.must(os.WriteFile(path, data, 0o600))
		out, stderr, code := frank.Run("audit", "verify", "--dir", dir)
		if code != 1 || !strings.Contains(stderr, name+":") || strings.Contains(out, ": verified") {
			t.Errorf("flip %d, byte %d of %s: exit %d\n%s%s", i, at, name, code, out, stderr)
		}
		data[at] ^= by
		s.must(os.WriteFile(path, data, 0o600))
	}
}

// A broker that has just started answers before it has found its own record.
func TestAuditWaitsForABrokerThatJustStarted(t *testing.T) {
	three := startThreeBrokers(t)
	honest := three.newAuditLog()
	for name, dir := range three.dirs {
		honest.publish(dir, three.logs[name])
	}
	three.late["b2"].Store(3)
	if out, stderr, code := three.user("frank").Run("audit", "verify"); code != 0 ||
		!strings.Contains(out, "b2: verified: ") {
		t.Errorf("exit %d\n%s%s", code, out, stderr)
	}
}

// The brokers rewrite or truncate their records between two audits.
func TestAuditDetectsLogRewrittenSincePreviousAudit(t *testing.T) {
	t.Parallel()
	three := startThreeBrokers(t)
	honest := three.newAuditLog()
	before := len(honest.leaves)
	honest.file(three.plainRequest("erin"))
	rewritten := honest.fork(before)
	rewritten.file(three.plainRequest("erin"))
	rewritten.file(three.request("bob", func(r *statement.Request) { r.Role = "root" }))
	for does, c := range map[string]struct {
		log   *auditLog
		named string
	}{
		"truncates": {honest.fork(before), "was truncated: it ends here"},
		"rewrites":  {rewritten, "the audit log was forked or rewritten"},
	} {
		frank := three.user("frank")
		for _, name := range []string{"b1", "b2", "b3"} {
			honest.publish(three.dirs[name], three.logs[name])
		}
		if out, stderr, code := frank.Run("audit", "verify"); code != 0 {
			t.Fatalf("%s: exit %d\n%s%s", does, code, out, stderr)
		}
		for _, name := range []string{"b1", "b2", "b3"} {
			// all three the same: only frank's saved checkpoint differs
			c.log.publish(three.dirs[name], three.logs[name])
		}
		out, stderr, code := frank.Run("audit", "verify")
		if code != 1 || strings.Count(stderr, c.named) != 3 {
			t.Errorf("%s: exit %d, want %q\n%s%s", does, code, c.named, out, stderr)
		}
	}
}

// A record of rules 4 has one text that no person signed: why a statement was refused.
func TestAuditEscapesControlCharactersInEventText(t *testing.T) {
	s := newDeployment(t, "127.0.0.1:1")
	frank := s.user("frank")
	dir := filepath.Join(t.TempDir(), "copy")
	b := s.newAuditLogWithRules(event.OldestRules)
	refused := s.request("mallory", func(*statement.Request) {})
	b.file(refused)
	last := len(b.leaves) - 1
	e, err := event.Decode(b.leaves[last])
	s.must(err)
	e.(*event.StatementRefused).Why = broker.Reason{Text: "no\x1b[2J\r\n99 2026-11-23T08:00:00Z GrantOpened " +
		"mallory\u202e"}
	b.leaves[last], err = event.Encode(e)
	s.must(err)
	b.fork(len(b.leaves)).publish(dir, s.log)
	for _, words := range [][]string{{"audit", "list", "--dir", dir}, {"audit", "list", "--dir", dir, "-o", "json"},
		{"audit", "verify", "--dir", dir},
		{"audit", "show", string(broker.StemOf(refused.Hash()).Request()), "--dir", dir}} {
		out, stderr, code := frank.Run(words...)
		if code != 0 || strings.ContainsAny(out+stderr, "\x1b\r\u202e") || strings.Contains(out, "\n99 ") {
			t.Errorf("%v: exit %d\n%q%q", words, code, out, stderr)
		}
	}
}

func TestRewrittenAuditLogIsBlamedOnARestoreOnlyIfAllBrokersAgree(t *testing.T) {
	three := startThreeBrokers(t)
	frank := three.user("frank")
	honest := three.newAuditLog()
	forked := honest.fork(len(honest.leaves))
	honest.file(three.plainRequest("alice"))
	forked.file(three.plainRequest("erin"))
	for name, dir := range three.dirs {
		honest.publish(dir, three.logs[name])
	}
	if _, stderr, code := frank.Run("audit", "verify"); code != 0 {
		t.Fatal(stderr)
	}
	for _, name := range []string{"b1", "b2", "b3"} {
		forked.publish(three.dirs[name], three.logs[name])
		allAgree := name == "b3"
		if _, stderr, code := frank.Run("audit", "verify"); code != 1 || strings.Contains(stderr, "--despite") != allAgree {
			t.Errorf("forked up to %s: exit %d\n%s", name, code, stderr)
		}
	}
}
