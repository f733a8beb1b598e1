package inprocess

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestBackupSeriesIsIncremental(t *testing.T) {
	three := startThreeBrokers(t)
	dave := three.user("dave")
	b := three.newAuditLog()
	dir := t.TempDir()
	identity := filepath.Join(dave.Dir, "age.key")
	key, err := signtest.NewAgeIdentity()
	three.must(err)
	three.must(os.WriteFile(identity, []byte(key.String()+"\n"), 0o600))
	publish := func(b *auditLog) {
		for name, dir := range three.dirs {
			b.publish(dir, three.logs[name])
		}
	}
	grow := func(b *auditLog, events int) {
		for end := len(b.leaves) + events; len(b.leaves) < end; {
			ask := three.plainRequest("erin")
			b.file(ask)
			b.file(three.decision("bob", statement.Deny, ask))
		}
		publish(b)
	}
	want := func(code int, says string, words ...string) {
		t.Helper()
		if out, stderr, got := dave.Run(words...); got != code || !strings.Contains(out+stderr, says) {
			t.Fatalf("%v: exit %d, want %d and %q\n%s%s", words, got, code, says, out, stderr)
		}
	}
	backUp := []string{"cluster", "backup", dir, "--to", key.Recipient().String()}
	restore := func(code int, says, from string) {
		t.Helper()
		want(code, says, "cluster", "restore", from, "--identity", identity, "--why", "fire", "--yes", "--out",
			filepath.Join(t.TempDir(), "made"), "-o", "json")
	}

	want(2, "mkdir", "cluster", "backup", dir+"/none/", "--to", key.Recipient().String())
	restore(1, "contains no backup parts", dir)
	grow(b, logtree.Width)
	first := len(b.leaves)
	want(0, "0001-000001.age", backUp...)
	want(0, "added 0 events; a restore requires the whole series, which now has 1 part", backUp...)

	t.Log("the second night neither reads nor writes the first bundle")
	grow(b, 2)
	for _, dir := range three.dirs {
		three.must(os.Remove(filepath.Join(dir, "tile/entries/000")))
	}
	want(0, fmt.Sprintf(`"parts":2,"added":%d}`, len(b.leaves)-first), append(backUp, "-o", "json")...)
	restore(0, fmt.Sprintf(`"events":%d,`, len(b.leaves)), dir)
	restore(0, fmt.Sprintf(`"events":%d,`, first), filepath.Join(dir, "0001-000001.age"))

	t.Log("a saved state that is damaged is made again")
	saved, _ := filepath.Glob(filepath.Join(dave.Env["XDG_STATE_HOME"], "pim-ssh", "backups", "*"))
	three.must(os.Truncate(saved[0], 100))
	grow(b, 2)
	want(0, "0001-000003.age", backUp...)

	t.Log("a lost part, and another key, each begin a series")
	three.must(os.Remove(filepath.Join(dir, "0001-000002.age")))
	restore(1, "part 0001-000002.age: it is missing", dir)
	want(0, "no longer needed for a restore: 2 older parts, 0001-000001.age to 0001-000003.age", backUp...)
	other, err := signtest.NewAgeIdentity()
	three.must(err)
	want(0, "started series 3: the encryption keys have changed", append(backUp, "--to", other.Recipient().String())...)
	restore(0, fmt.Sprintf(`"events":%d,`, len(b.leaves)), dir)

	t.Log("brokers that go back without a restore get a series that hides no other, also from an account that has seen nothing")
	three.must(os.RemoveAll(filepath.Join(dave.Env["XDG_STATE_HOME"], "pim-ssh", "checkpoints")))
	shorter := b.fork(first)
	publish(shorter)
	want(0, "keep series 3", backUp...)
	restore(1, "0003-000001.age", dir)
	restore(0, fmt.Sprintf(`"events":%d,`, len(b.leaves)), filepath.Join(dir, "0003-000001.age"))
	grow(shorter, len(b.leaves)-first)
	want(0, "0004-000002.age", backUp...)
	want(0, "2 older parts, 0004-000001.age to 0004-000002.age", append(backUp, "--to", other.Recipient().String())...)
	restore(1, "0003-000001.age", dir)
	restore(0, fmt.Sprintf(`"events":%d,`, len(shorter.leaves)), filepath.Join(dir, "0005-000001.age"))

	another := startThreeBrokers(t)
	another.newAuditLog().publish(another.dirs["b1"], another.logs["b1"])
	dave = another.user("dave")
	another.down["b2"] = true
	another.down["b3"] = true
	want(1, "the backups of another deployment", backUp...)
}
