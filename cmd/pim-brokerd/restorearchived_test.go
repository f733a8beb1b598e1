//go:build root && slow

package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"pim-ssh/broker/api"
	"pim-ssh/broker/auditlog/backup"
	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
)

// backingUp is a cluster whose operator archives and backs up with the real commands.
type backingUp struct {
	*archiving
	dave                    *cliUser
	archive, secret, public string
	epoch                   uint64
}

func newBackingUp(t *testing.T) *backingUp {
	r := &backingUp{archive: t.TempDir()}
	r.archiving = &archiving{testCluster: newTestClusterWithPolicy(t, func(doc *policy.Document) {
		brokertest.WithArchive(doc)
		doc.Archive.At = r.archive
	})}
	r.dave = r.joinedUser("dave")
	r.secret, r.public = r.dave.ageKey()
	r.must(os.Mkdir(r.dave.file("backups"), 0o700))
	return r
}

func (r *backingUp) wantSaid(said string, all ...string) {
	r.t.Helper()
	for _, words := range all {
		if !strings.Contains(said, words) {
			r.t.Fatalf("want %q in\n%s", words, said)
		}
	}
}

func (r *backingUp) backUp(to string, says ...string) {
	r.t.Helper()
	r.wantSaid(r.dave.mustRun(0, "cluster", "backup", to, "--to", r.public), says...)
}

// archiveAndDrop archives the period that was closed last, and waits until the brokers have dropped it.
func (r *backingUp) archiveAndDrop() {
	r.t.Helper()
	r.wantSaid(r.dave.mustRun(0, "audit", "archive", "--drop"), fmt.Sprint("may now drop the first ", r.carryover.Size()))
	r.waitForDrop(r.names...)
}

// sign runs pim-ssh cluster restore on a backup, and returns the signed restore file and the command's output.
func (r *backingUp) sign(from string, more ...string) (file, said string) {
	r.t.Helper()
	r.epoch++
	file = r.dave.file(fmt.Sprint("epoch", r.epoch))
	return file, r.dave.mustRun(0, append([]string{"cluster", "restore", from, "--identity", r.secret, "--why", "fire",
		"--yes", "--out", file}, more...)...)
}

// quarantine kills all brokers and runs pim-brokerd quarantine on each. If newMachines is true, it also deletes their
// audit logs and history files, so that they have only their keys.
func (r *backingUp) quarantine(newMachines bool) {
	r.t.Helper()
	for _, name := range r.names {
		r.kill(name)
		dir := r.brokers[name].dir
		runProgram(r.t, 0, "quarantine", "--dir", dir)
		if records, _ := filepath.Glob(filepath.Join(dir, auditLogDir+"*")); newMachines {
			for _, path := range append(records, filepath.Join(dir, historyFile)) {
				r.must(os.RemoveAll(path))
			}
		}
	}
}

func (r *backingUp) restoreOn(name statement.BrokerName, file string, more ...string) string {
	r.t.Helper()
	return runProgram(r.t, 0, append([]string{"restore", file, "--dir", r.brokers[name].dir}, more...)...)
}

// startAndVerify starts the restored brokers, and checks that they accept a request and that pim-ssh audit verify succeeds.
func (r *backingUp) startAndVerify(frank *cliUser) {
	r.t.Helper()
	r.startAll()
	now := brokertest.Now()
	r.waitFor("a second after the restore", func() bool { return brokertest.Now() > now })
	answer, err := r.submit(r.as("alice"), r.newRequest("alice"))
	r.must(err)
	for _, name := range r.names {
		r.checkpoint(name, answer.Index)
	}
	r.wantSaid(frank.mustRun(0, "audit", "verify"), fmt.Sprintf("restore %d, at event", r.epoch))
}

func TestBackupAndRestoreWorkWhenOldEventsAreArchived(t *testing.T) {
	r := newBackingUp(t)
	frank := r.joinedUser("frank")
	early := r.checkpoint("b1", 1)
	r.report(statement.Report{What: statement.SessionRefused, Account: "deploy", Why: "no grant", Log: early.LogHead})
	r.backUp("backups", "0001-000001.age")
	r.closePeriod()
	r.backUp("backups", "0001-000002.age")
	r.archiveAndDrop()
	r.backUp("single", "the first 256 events are only in the archive")
	r.backUp("backups", "started series 2: most of series 1 has been archived", "0001-000001.age to 0001-000002.age")
	r.report(statement.Report{What: statement.SessionRefused, Account: "deploy", Why: "no grant", Log: early.LogHead})
	r.backUp("backups", "0002-000002.age", "the first 256 events are only in the archive")
	r.wantForgeriesRefused("single")

	t.Log("the series goes onto new machines, of which one is shown the archive")
	file, said := r.sign("backups", "--seen", write(t, r.dave.dir, "seen", string(early.Text)))
	r.wantSaid(said, "are only in the archive", "seen cannot be compared with the backup", "--archive DIR")
	r.quarantine(true)
	r.wantSaid(r.restoreOn("b1", file), "missing or altered (1, starting with tile/0/000)")
	r.restoreOn("b2", file)
	r.wantSaid(runProgram(t, 1, "restore", file, "--dir", r.brokers["b3"].dir, "--archive", t.TempDir()), "give the archive directory")
	if said := r.restoreOn("b3", file, "--archive", r.archive); strings.Contains(said, "missing") {
		t.Error(said)
	}
	r.startAndVerify(frank)
	for _, name := range r.names {
		r.wantHostProof(name, early)
	}

	t.Log("the series goes on, and the restored brokers are archived again")
	r.backUp("backups", "0002-000003.age")
	r.closePeriod()
	r.archiveAndDrop()
	r.backUp("backups", "started series 3", "the first 512 events")

	t.Log("an export from the last disk goes onto the same machines, which have the old tiles")
	r.kill("b2")
	r.wantSaid(runProgram(t, 0, "export", r.dave.file("survivor"), "--to", r.public, "--config", r.brokers["b2"].config),
		"the first 512 events are only in the archive")
	file, _ = r.sign("survivor")
	r.quarantine(false)
	r.restoreOn("b1", file)
	r.restoreOn("b2", file)
	r.restoreOn("b3", file)
	r.startAndVerify(frank)
	r.wantHostProof("b3", early)

	t.Log("a backup from before the drops")
	r.backUp("backups", "0003-000002.age")
	file, _ = r.sign("backups/0001-000002.age")
	r.quarantine(false)
	for _, name := range r.names {
		r.restoreOn(name, file)
	}
	r.startAll()
	if events := r.log("b1"); events[0].Head().Index != 0 {
		t.Errorf("the record begins at %d", events[0].Head().Index)
	}
	r.backUp("backups", "started series 4: the brokers were restored from a backup or a snapshot; keep series 3")
	if said := r.dave.mustRun(0, "cluster", "backup", "backups", "--to", r.public); strings.Contains(said, "no longer needed") {
		t.Error(said)
	}
}

// wantHostProof checks that a broker can prove to a host that the audit log extends seen, a checkpoint from the
// archived period.
func (r *backingUp) wantHostProof(name statement.BrokerName, seen logtree.Signed) {
	r.t.Helper()
	host, err := api.NewClient(api.Config{Policy: r.deployment.Chain.Current(), Address: r.brokers[name].address, Identity: r.host})
	r.must(err)
	defer host.Close()
	r.must(logtree.Extends(host.Record(r.t.Context()), seen.LogHead, r.checkpoint(name, r.carryover.Size()).LogHead))
}

// wantForgeriesRefused checks that cluster restore refuses a backup whose archive snapshot was changed. Anybody who
// stores backups can encrypt such a forgery.
func (r *backingUp) wantForgeriesRefused(name string) {
	r.t.Helper()
	text, err := os.ReadFile(r.secret)
	r.must(err)
	key, err := age.ParseX25519Identity(strings.TrimSpace(string(text)))
	r.must(err)
	data, err := os.ReadFile(r.dave.file(name))
	r.must(err)
	head, leaves, err := backup.Open(bytes.NewReader(data), backup.BackupKind, key)
	r.must(err)
	changed := bytes.Clone(head.From.Bytes())
	changed[len(changed)-2] ^= 1 // change a retained event, which neither the root hash nor the signed state covers
	head.From, err = carryover.Parse(changed)
	r.must(err)
	var forged bytes.Buffer
	out, err := backup.NewWriter(&forged, backup.BackupKind, head, key.Recipient())
	r.must(err)
	for leaf, err := range leaves {
		r.must(errors.Join(err, out.Add(leaf)))
	}
	r.must(out.Close())
	r.wantSaid(r.dave.mustRun(1, "cluster", "restore", write(r.t, r.dave.dir, "forged", forged.String()), "--identity", r.secret,
		"--why", "fire", "--yes"), "none of its events contains an operator's signature for its archive snapshot")
}

func TestAStoppedRestoreOrBackupCanBeRepeated(t *testing.T) {
	small := brokertest.Partition(t, `mount -t tmpfs -o size=64m none "$AT"`)
	r := newBackingUp(t)
	r.closePeriod()
	r.archiveAndDrop()

	backups := filepath.Join(small, "backups")
	r.must(os.Mkdir(backups, 0o700))
	r.backUp(backups, "0001-000001.age")
	r.submitUntilTaken(r.newRequest("alice"))
	filler := brokertest.Fill(t, small)
	for code := 1; code != 0; r.shrink(filler, 4096) {
		var said string
		_, said, code = r.dave.run("cluster", "backup", backups, "--to", r.public)
		if code != 0 {
			r.wantSaid(said, "no space left", "free some disk space")
		}
	}
	file, _ := r.sign(backups)
	r.must(os.Remove(filler))
	r.quarantine(false)

	t.Log("b1 gets more and more room")
	b1 := filepath.Join(small, "b1")
	r.must(os.Mkdir(b1, 0o700))
	r.must(errors.Join(os.RemoveAll(filepath.Join(r.brokers["b1"].dir, "quarantine")), os.CopyFS(b1, os.DirFS(r.brokers["b1"].dir))))
	r.must(exec.Command("chmod", "-R", "go=", b1).Run())
	r.must(errors.Join(os.RemoveAll(r.brokers["b1"].dir), os.Symlink(b1, r.brokers["b1"].dir)))
	filler = brokertest.Fill(t, small)
	failures := 0
	for ; ; r.shrink(filler, 4096*int64(1+failures/10)) {
		said, err := r.program("b1", "restore", file, "--dir", b1).CombinedOutput()
		if err == nil {
			break
		}
		failures++
		r.wantSaid(strings.Replace(string(said), "not enough disk space", "no space", 1), "no space")
	}
	r.must(os.Remove(filler))

	t.Log("b2 is killed later and later")
	b2 := r.brokers["b2"].dir
	kills := 0
	for after := time.Millisecond; ; after, kills = after+after/8, kills+1 {
		restore := r.program("b2", "restore", file, "--dir", b2)
		r.must(restore.Start())
		killer := time.AfterFunc(after, func() { restore.Process.Kill() })
		err := restore.Wait()
		killer.Stop()
		if _, incomplete := storage.ReadID(b2); incomplete == nil && storage.Preflight(b2) == nil {
			break
		} else if restore.ProcessState.Exited() {
			t.Fatalf("it was not killed, and left no disk: %v", err)
		} else if !errors.Is(incomplete, storage.ErrEmpty) {
			runProgram(t, 0, "quarantine", "--dir", b2)
		}
	}
	t.Logf("%d full disks, %d kills", failures, kills)
	r.restoreOn("b3", file)
	for _, name := range r.names {
		_, err := os.Stat(filepath.Join(r.brokers[name].dir, auditLogDir, "tile/0/000"))
		r.must(err)
	}
	r.startAndVerify(r.joinedUser("frank"))
}

// shrink frees disk space by shortening the filler file.
func (r *backingUp) shrink(filler string, bytes int64) {
	r.t.Helper()
	info, err := os.Stat(filler)
	r.must(err)
	r.must(os.Truncate(filler, info.Size()-bytes))
}
