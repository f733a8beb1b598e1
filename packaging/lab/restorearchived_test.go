//go:build lab && slow

package lab

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// db1 is off from before the archived period until after the restore. web1 runs all the time.
func TestHostsKeepWorkingAfterRestoreOfPartlyArchivedAuditLog(t *testing.T) {
	parallel(t)
	file := filepath.Join(t.TempDir(), "policy.yaml")
	if err := os.WriteFile(file, append(read(t, "policy.yaml"), "archive: {at: /srv/archive, keep: 1s}\n"...), 0o644); err != nil {
		t.Fatal(err)
	}
	r := &lostCluster{fullLab: fullLab{labtest.Up(t, "--policy", file, "--brokers", "3")}, test: t}
	r.makeBackupKey(t)
	r.Exec(t, "desk", "install", "-d", "-o", "dave", "-g", "frank", "-m", "2750", "/srv/archive", "/home/dave/backups").Want(t, 0)
	wait.Within(t, "db1 to have seen a checkpoint", time.Minute, func() bool {
		return r.Exec(t, "db1", "test", "-s", "/var/lib/pim-ssh/host/checkpoint").Code == 0
	})
	r.Kill(t, "db1")

	r.archiveOneBundle(t)
	wait.Within(t, "a backup that begins with the carryover", time.Minute, func() bool {
		return strings.Contains(r.pim(t, "dave", "cluster", "backup", "backups", "--to", r.public).Err, "are only in the archive")
	})
	r.sign(t, 0, "/home/dave/backups", "/home/dave/epoch")
	r.lose(t, brokers...)
	for _, b := range brokers {
		r.root(t, b, "cd /var/lib/pim-ssh/broker && rm -rf record history*")
	}
	r.restoreAll(t, "/home/dave/epoch")
	r.root(t, "b2", "mkdir -p /var/lib/pim-ssh/broker/record/tile/0")
	r.Put(t, "b2", "/var/lib/pim-ssh/broker/record/tile/0/000", 0o644, r.Get(t, "desk", "/srv/archive/tile/0/000"))

	r.Start(t, "db1")
	for _, host := range []string{"db1", "web1"} {
		r.awaitJournal(t, host, "pim-hostd", "THE BROKERS WERE RESTORED")
	}
	r.grant(t, "erin", "db-admin@db1", "5m", "bob")
	r.awaitSuccess(t, "db1", "erin", "sudo -n -u postgres true")
	if got := r.pim(t, "frank", "audit", "verify").Want(t, 0); strings.Count(got.Out, ": verified: ") != 4 {
		t.Errorf("the auditor gets\n%s%s", got.Out, got.Err)
	}
	if alerts := r.pim(t, "frank", "alerts").Out; strings.Contains(alerts, "record_contradicted") {
		t.Errorf("the alerts are\n%s", alerts)
	}
	r.pim(t, "dave", "cluster", "backup", "backups", "--to", r.public).Want(t, 0)
}

// archiveOneBundle fills the audit log's first bundle with withdrawn requests, and archives it so that brokers may drop
// it.
func (r *lostCluster) archiveOneBundle(t *testing.T) {
	d := r.deployment(t)
	for range statement.ArchiveStep / 2 {
		asked := d.SignRequest("alice", "db-admin", "db1", 600, d.Keys["alice"], nil)
		withdrawn := d.Sign(statement.End{Head: d.Head(statement.KindEnd, "alice"), How: statement.Withdraw,
			Request: string(broker.StemOf(asked.Hash()).Request())}, "alice")
		for _, p := range []statement.Proof{asked, withdrawn} {
			wait.Within(t, "a statement to be taken", time.Minute, func() bool { return r.post(t, p) < http.StatusMultipleChoices })
		}
	}
	wait.Within(t, "the bundle to be old enough", time.Minute, func() bool {
		return strings.Contains(r.pim(t, "dave", "audit", "archive", "--drop").Want(t, 0).Err, "brokers may now drop the first 256")
	})
}
