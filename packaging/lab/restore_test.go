//go:build lab && slow

package lab

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/statement/signtest"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// TestWipedBrokersCanBeRestoredFromBackup is what an operator does when the brokers' disks are gone, and what it means
// for open sessions. Each step needs those before it.
func TestWipedBrokersCanBeRestoredFromBackup(t *testing.T) {
	parallel(t)
	r := &lostCluster{fullLab: upWithShortGrace(t, "--brokers", "3"), test: t}
	for _, step := range []struct {
		sentence string
		run      func(*lostCluster, *testing.T)
	}{
		{"a backup is made while people work, and nobody reads it without the key", (*lostCluster).backedUp},
		{"life goes on, and hosts, auditor and operator see a longer record", (*lostCluster).changesAfterBackup},
		{"the command of the manual says what may be lost; only --seen demands more", (*lostCluster).signed},
		{"three wiped brokers are restored, and the session of a live grant ends on its host", (*lostCluster).restored},
		{"hosts give back a policy revision, an enrolment and the unreviewed entry", (*lostCluster).hostsResendLostEvents},
		{"a grant that was revoked after the backup does not live again, and people ask anew",
			(*lostCluster).requestsAfterRestore},
		{"past the offline grace everything works", func(r *lostCluster, t *testing.T) {
			r.wantRecovered(t, r.restoredAt)
			r.pim(t, "dave", "cluster", "backup", "/home/dave/after", "--to", r.public).Want(t, 0)
		}},
		{"a broker that returns with its old disk is refused with a sentence", (*lostCluster).oldDisk},
		{"two disks lost for ever: the survivor's is exported and restored, with the same effect",
			(*lostCluster).restoreFromSurvivor},
	} {
		if !t.Run(step.sentence, func(t *testing.T) { step.run(r, t) }) {
			return
		}
	}
}

// lostCluster is a lab whose brokers lose their disks.
type lostCluster struct {
	fullLab
	public      string     // the public key to which backups are encrypted
	events      int        // the number of events in the first backup
	test        *testing.T // the top-level test, so that a session outlives its step
	shell       *labtest.Session
	revoked     string // the id of erin's revoked grant
	restoredAt  time.Time
	oldDiskCopy string // a copy of b3's old disk
}

const (
	ageKey = "/home/dave/backup.key"
	// whyBackup is the reason in alice's requests. It must not be readable in a backup.
	whyBackup = "INC-42-canary"
)

// openSession gives alice a grant on db1, and opens an ssh session that runs `sleep marker`.
func (r *lostCluster) openSession(t *testing.T, marker string) {
	t.Helper()
	id := strings.TrimSpace(r.pim(t, "alice", "request", "db-admin@db1", "--for", "30m", "--why", whyBackup,
		"--no-wait", "--quiet").Want(t, 0).Out)
	r.approve(t, id, "bob")
	r.pim(t, "alice", "access", "cert", grantOf(id)).Want(t, 0)
	wait.Within(t, "db1 to hear of the grant", time.Minute, func() bool {
		return r.As(t, "alice", "ssh", "postgres@db1", "true").Code == 0
	})
	r.shell = r.Begin(r.test, "alice", "ssh", "-tt", "postgres@db1", "echo in; exec sleep "+marker)
	r.shell.Expect(t, "in", time.Minute)
	r.awaitRunning(t, "db1", "sleep "+marker)
}

// makeBackupKey gives dave a key for backups, as age-keygen does.
func (r *lostCluster) makeBackupKey(t *testing.T) {
	t.Helper()
	key, err := signtest.NewAgeIdentity()
	if err != nil {
		t.Fatal(err)
	}
	r.public = key.Recipient().String()
	r.Put(t, "desk", ageKey, 0o600, []byte(key.String()+"\n"))
	r.Exec(t, "desk", "chown", "dave:", ageKey).Want(t, 0)
}

// enterAtConsole has root log in and out at db1's console, and then has frank review that break-glass session, whose id
// is entry.
func (r *lostCluster) enterAtConsole(t *testing.T, entry string) {
	t.Helper()
	r.Exec(t, "db1", "sh", "-c", "echo root:secret | chpasswd").Want(t, 0)
	console := r.BeginLab(t, "exec", "db1", "-t", "--", "sh", "-c", serialLogin)
	for _, answer := range [][2]string{{"login: ", "root"}, {"Password: ", "secret"}, {"root@", "exit"}} {
		console.Expect(t, answer[0], time.Minute)
		console.Type(t, answer[1])
	}
	r.review(t, entry)
}

// review has frank review a break-glass session. It retries until the host has reported both the start and the end.
func (r *lostCluster) review(t *testing.T, entry string) {
	t.Helper()
	wait.Within(t, "the review of "+entry, time.Minute, func() bool {
		return r.pim(t, "frank", "access", "review", entry, "--why", "it was me").Code == 0
	})
}

func (r *lostCluster) backedUp(t *testing.T) {
	r.makeBackupKey(t)
	r.pim(t, "dave", "host", "remove", "web1", "--why", "it is enrolled after the backup", "--yes").Want(t, 0)
	r.enterAtConsole(t, "e-1@db1")
	r.openSession(t, "7001")
	begun := time.Now()
	got := r.pim(t, "dave", "cluster", "backup", "/home/dave/backup", "--to", r.public).Want(t, 0)
	t.Logf("backed up in %v: %s", time.Since(begun).Round(time.Millisecond), got.Err)
	if _, err := fmt.Sscanf(got.Err, "verified and encrypted %d events", &r.events); err != nil {
		t.Fatalf("cluster backup does not say how many events it saved: %v: %s", err, got.Err)
	}
	if copied := r.Get(t, "desk", "/home/dave/backup"); bytes.Contains(copied, []byte(whyBackup)) ||
		bytes.Contains(copied, []byte("alice")) {
		t.Error("the backup can be read")
	}
}

// enrolWeb1 enrols web1 with a new token.
func (r *lostCluster) enrolWeb1(t *testing.T, expires string) {
	t.Helper()
	r.pim(t, "dave", "host", "token", "web1", "--label", "tier=web", "--expires", expires, "--out",
		"/tmp/"+expires).Want(t, 0)
	r.Put(t, "web1", "/root/web1.token", 0o600, r.Get(t, "desk", "/tmp/"+expires))
	r.Exec(t, "web1", "sh", "-ec", "pim-hostd enrol /root/web1.token; systemctl restart pim-hostd").Want(t, 0)
	r.awaitWeb1(t)
}

func (r *lostCluster) awaitWeb1(t *testing.T) {
	t.Helper()
	wait.Within(t, "web1 among the hosts", time.Minute, func() bool {
		return r.pim(t, "dave", "host", "show", "web1").Code == 0
	})
}

func (r *lostCluster) changesAfterBackup(t *testing.T) {
	r.revoked = r.grant(t, "erin", "db-admin@db1", "30m", "carol")
	r.awaitSuccess(t, "db1", "erin", "sudo -n -u postgres true")
	r.pim(t, "dave", "revoke", r.revoked).Ended(t)
	r.enterAtConsole(t, "e-2@db1")
	r.enrolWeb1(t, "24h")
	wait.Within(t, "a report of web1 that the backup lacks", time.Minute, func() bool {
		list := r.pim(t, "frank", "audit", "list", "--host", "web1").Answered(t).Out
		return strings.LastIndex(list, "HostReported") > strings.LastIndex(list, "HostEnrolled") &&
			strings.Count(list, "HostEnrolled") == 2
	})
	r.Kill(t, "web1") // db1 alone learns of the next revision
	r.pim(t, "dave", "cluster", "backup", "/home/dave/burnt", "--to", r.public).Want(t, 0)
	const pinned = "/home/dave/.local/state/pim-ssh/chain"
	before := r.Get(t, "desk", pinned)
	r.revise(t, "longest: 8h", "longest: 7h")
	r.awaitPolicy(t, "db1", "revision=2")
	r.Put(t, "desk", pinned, 0o644, before) // simulate an operator who has not seen that revision
	r.pim(t, "frank", "audit", "verify").Want(t, 0)
}

// sign has dave and two custodians sign a restore from a backup, and writes the restore file for the brokers to the path
// to. The command must exit with code.
func (r *lostCluster) sign(t *testing.T, code int, backup, to string, more ...string) labtest.Result {
	t.Helper()
	r.Exec(t, "desk", "install", "-o", "dave", "-m", "600", "/root/custodians/c1", "/root/custodians/c3",
		"/home/dave/").Want(t, 0)
	words := []string{"cluster", "restore", backup, "--identity", ageKey, "--why", "fire in the machine room", "--yes",
		"--out", to, "--custodian", "/home/dave/c1", "--custodian", "/home/dave/c3"}
	return r.pim(t, "dave", append(words, more...)...).Want(t, code)
}

func (r *lostCluster) signed(t *testing.T) {
	var seen []byte
	// Restart the agent, because it verifies a newer checkpoint only once a minute and when it starts.
	r.Exec(t, "db1", "systemctl", "restart", "pim-hostd").Want(t, 0)
	wait.Within(t, "db1 to have seen more than the backup", 2*time.Minute, func() bool {
		seen = read(t, filepath.Join(r.Tree(t, "db1"), "var/lib/pim-ssh/host/checkpoint"))
		size, err := strconv.Atoi(strings.Split(string(seen), "\n")[1])
		return err == nil && size > r.events
	})
	r.Put(t, "desk", "/home/dave/seen", 0o644, seen)
	if got := r.sign(t, 7, "/home/dave/backup", "/home/dave/epoch", "--seen",
		"/home/dave/seen"); !strings.Contains(got.Err, "including revocations") {
		t.Errorf("it says\n%s", got.Err)
	}
	got := r.sign(t, 0, "/home/dave/backup", "/home/dave/epoch")
	t.Log(got.Err)
	for _, words := range []string{"restore 1", "everything recorded after", "(at least ", "blocks, host"} {
		if !strings.Contains(got.Err, words) {
			t.Errorf("it does not say %q", words)
		}
	}
}

// lose stops the named brokers and deletes their data. Only their keys are left.
func (r *lostCluster) lose(t *testing.T, names ...string) {
	t.Helper()
	for _, b := range names {
		r.Exec(t, b, "systemctl", "stop", "pim-brokerd").Want(t, 0)
	}
	for _, b := range names {
		r.Exec(t, b, "sh", "-c", "cd /var/lib/pim-ssh/broker && rm -rf disk raft.db events.db events snapshots").Want(t, 0)
	}
}

// restoreAll restores all brokers from a restore file on desk, and starts them.
func (r *lostCluster) restoreAll(t *testing.T, file string) {
	t.Helper()
	made := r.Get(t, "desk", file)
	for _, b := range brokers {
		r.Put(t, b, "/root/epoch", 0o600, made)
		got := r.Exec(t, b, "pim-brokerd", "restore", "/root/epoch").Want(t, 0)
		if b == "b1" {
			t.Log(got.Out)
		}
	}
	for _, b := range brokers {
		r.Exec(t, b, "systemctl", "start", "pim-brokerd").Want(t, 0)
	}
	r.awaitBrokers(t)
}

// awaitSessionEnd waits until the restore has ended alice's session on db1, and checks that she cannot log in again.
func (r *lostCluster) awaitSessionEnd(t *testing.T, marker string, from time.Time) {
	t.Helper()
	wait.Within(t, "the end of what runs on db1", time.Minute, func() bool {
		return len(r.running(t, "db1", "sleep "+marker)) == 0
	})
	t.Logf("alice's session was gone %v after the brokers were started", time.Since(from).Round(time.Millisecond))
	wait.Within(t, "db1 says why", time.Minute, func() bool {
		return strings.Contains(r.Journal(t, "db1", "pim-hostd"), "THE BROKERS WERE RESTORED")
	})
	if r.As(t, "alice", "ssh", "postgres@db1", "true").Code == 0 {
		t.Error("alice's certificate still opens db1")
	}
}

func (r *lostCluster) restored(t *testing.T) {
	r.oldDiskCopy = "/root/old-disk"
	r.Exec(t, "b3", "systemctl", "stop", "pim-brokerd").Want(t, 0)
	r.Exec(t, "b3", "sh", "-c", "mkdir -p "+r.oldDiskCopy+" && cp -a /var/lib/pim-ssh/broker/. "+r.oldDiskCopy).Want(t,
		0)
	r.lose(t, brokers...)
	if len(r.running(t, "db1", "sleep 7001")) == 0 {
		t.Error("the session ended with the brokers: a dead system ends nothing early")
	}
	begun := time.Now()
	r.restoreAll(t, "/home/dave/epoch")
	r.restoredAt = time.Now()
	r.awaitSessionEnd(t, "7001", begun)
}

func (r *lostCluster) hostsResendLostEvents(t *testing.T) {
	r.review(t, "e-2@db1") // its report refers to a revision that the backup lacks
	r.Start(t, "web1")
	r.awaitWeb1(t)
	if warned := r.pim(t, "dave", "host", "list").Want(t, 0).Err; strings.Contains(warned, "a different machine") {
		t.Errorf("dave knew web1 by its first enrolment, and is told\n%s", warned)
	}
	record := r.pim(t, "frank", "audit", "list").Want(t, 0).Out
	for words, want := range map[string]int{"PolicyAdopted": 2, "e-1: session began": 1, "e-2: session began": 1} {
		if got := strings.Count(record, words); got != want {
			t.Errorf("the record has %q %d times, want %d\n%s", words, got, want, record)
		}
	}
	if alerts := r.pim(t, "frank", "alerts", "--all", "--json").Out; !strings.Contains(alerts, "e-2@db1") ||
		strings.Contains(alerts, "reports_missing") || strings.Contains(alerts, "record_contradicted") {
		t.Errorf("the alerts are\n%s", alerts)
	}
}

func (r *lostCluster) requestsAfterRestore(t *testing.T) {
	if r.As(t, "erin", "ssh", "postgres@db1", "true").Code == 0 {
		t.Error("erin's revoked grant lives again")
	}
	r.wantNoAccess(t, "erin", "db1", "postgres")
	r.openSession(t, "7002")
	got := r.pim(t, "frank", "audit", "verify").Want(t, 0)
	if !strings.Contains(got.Err, "restore 1, at event") || strings.Count(got.Out, ": verified: ") != 3 {
		t.Errorf("the auditor gets\n%s%s", got.Out, got.Err)
	}
}

func (r *lostCluster) oldDisk(t *testing.T) {
	r.Exec(t, "b3", "systemctl", "stop", "pim-brokerd").Want(t, 0)
	r.Exec(t, "b3", "pim-brokerd", "quarantine").Want(t, 0)
	r.Exec(t, "b3", "sh", "-c", "cd "+r.oldDiskCopy+" && cp -a disk raft.db events* snapshots /var/lib/pim-ssh/broker/").Want(t, 0)
	r.Exec(t, "b3", "systemctl", "start", "pim-brokerd").Want(t, 0)
	wait.Within(t, "b3 to log why nobody answers it", time.Minute, func() bool {
		return strings.Contains(r.Journal(t, "b3", "pim-brokerd"),
			"pim-brokerd quarantine, then pim-brokerd restore FILE")
	})
	r.pim(t, "alice", "account", "whoami").Want(t, 0) // the other two brokers keep working
	if len(r.running(t, "db1", "sleep 7002")) == 0 {
		t.Error("the old broker ended a session of the new epoch")
	}
	r.Exec(t, "b3", "systemctl", "stop", "pim-brokerd").Want(t, 0)
	r.Exec(t, "b3", "pim-brokerd", "quarantine").Want(t, 0)
	r.Exec(t, "b3", "pim-brokerd", "restore", "/root/epoch").Want(t, 0)
	r.Exec(t, "b3", "systemctl", "start", "pim-brokerd").Want(t, 0)
	r.awaitBrokers(t)
}

func (r *lostCluster) restoreFromSurvivor(t *testing.T) {
	survivor := r.leader(t)
	r.lose(t, theOthers(survivor)...)
	if got := r.Exec(t, survivor, "pim-brokerd", "export", "/root/survivor", "--to", r.public).Want(t,
		1); !strings.Contains(got.Err, "systemctl stop pim-brokerd") {
		t.Errorf("while it runs: %s", got.Err)
	}
	r.Exec(t, survivor, "systemctl", "stop", "pim-brokerd").Want(t, 0)
	t.Log(r.Exec(t, survivor, "pim-brokerd", "export", "/root/survivor", "--to", r.public).Want(t, 0).Out)
	r.Put(t, "desk", "/home/dave/survivor", 0o644, r.Get(t, survivor, "/root/survivor"))
	r.Put(t, "desk", "/home/dave/seen-now", 0o644, r.Get(t, "db1", "/var/lib/pim-ssh/host/checkpoint"))
	// This succeeds, because the export has every event that db1 has seen.
	r.sign(t, 0, "/home/dave/survivor", "/home/dave/epoch2", "--seen", "/home/dave/seen-now")
	r.Exec(t, survivor, "pim-brokerd", "quarantine").Want(t, 0)
	begun := time.Now()
	r.restoreAll(t, "/home/dave/epoch2")
	r.awaitSessionEnd(t, "7002", begun)
}
