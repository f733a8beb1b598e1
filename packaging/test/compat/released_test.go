//go:build root && slow

package compat

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// TestWhatWasReleasedOpens makes a deployment with each released version, with one of each thing that it stores, and
// replaces that version by this build: one broker after the other while people go on, then at people's desks and on
// hosts. Everything that people could read before must be there afterwards, and go on as before.
func TestWhatWasReleasedOpens(t *testing.T) {
	forEach(t, releases, upgradeFrom)
}

func upgradeFrom(t *testing.T, r release) {
	old := r.build(t)
	today := currentBuild(t)
	l := newUsedDeployment(t, r, old)
	before := l.readEverything(old)
	var oldEvidence evidence
	if r.rules >= 6 {
		oldEvidence = l.writeReleasedEvidence(old, "released-evidence")
	}
	l.machines["web1"].stop(t) // it stays offline, so it must catch up after the upgrade
	before.forgetLiveState("web1")
	users := l.startUsers()
	for _, name := range brokerNames {
		l.upgrade(today, name)
		users.awaitRequests()
		if name == "b1" { // verify a mixed cluster with both the old and the new client
			l.verifyAuditLogs(old)
			l.verifyAuditLogs(today)
		}
	}
	users.finish()
	l.wantSameAuditLog(today, users.acknowledged)
	l.readEverything(today).wantAll(t, before, "after the upgrade")
	l.wantNoFailedGrant(today, "after the upgrade")
	l.wantRestoreInVerdict(today)
	l.readEverything(old).wantAll(t, before, "with the released client, after the upgrade")
	if t.Failed() {
		return
	}
	t.Logf("%d requests and %d reads while brokers were upgraded, and no error", len(users.acknowledged), users.reads)
	if r.rules == 6 {
		l.wantUnblockWarning(today)
	}
	l.raiseRules(old, today)
	l.readEverything(today).wantAll(t, before, "under newer rules")
	l.upgradeHosts(today)
	l.useReleasedClient(old)
	if r.rules >= 8 && r.rules < event.Rules {
		l.auditWithReleasedClient(old)
	}
	if r.rules >= 6 {
		l.rollBackHost(old, today)
	}
	l.continueRequests(today)
	if r == releases[len(releases)-1] {
		l.runJob()
	}
	l.readOldFiles(old, today)
	if r.rules >= 6 {
		l.verifyReleasedEvidence(old, today, oldEvidence)
		l.wantReleasedVerdict(old, l.writeEvidence(today, "with-the-cause-of-a-revocation"), 3)
		l.continueRules6(today)
	}
	if r.rules >= 7 {
		l.continueRules7(today)
	}
	if r.rules >= 8 {
		l.continueRules8(today)
	}
	if r.rules >= 9 {
		l.continueRules9(today)
	}
	l.wantNoFailedGrant(today, "with upgraded hosts")
	l.restoreOldBackup(today)
	l.wantNoFailedGrant(today, "after the restore")
}

// wantRestoreInVerdict checks that a search finds the restore that the released version made, although that version's
// index may not list it.
func (l *usedDeployment) wantRestoreInVerdict(b build) {
	l.t.Helper()
	out, talk, _ := l.users["frank"].run(b, "audit", "grants", "--since", "1d", "--user", "carol")
	if !strings.Contains(out+talk, "the brokers were restored from a backup") {
		l.t.Errorf("the verdict does not name the restore:\n%s%s", out, talk)
	}
}

// useReleasedClient requests, approves, uses and returns a grant with a pim-ssh that has not been upgraded.
func (l *usedDeployment) useReleasedClient(old build) {
	l.t.Helper()
	const what = "released client"
	l.request(old, what, "erin", "db-admin@db1", "--for", "20m")
	l.approve(old, what, "bob")
	l.awaitOpen("db1", what)
	l.users["erin"].mustRun(old, 0, "cert", "g-"+l.stems[what])
	l.users["erin"].mustRun(old, 0, "return", "g-"+l.stems[what], "--no-wait")
	l.users["erin"].mustRun(old, 6, "cert", "g-"+l.stems[what])
}

// auditWithReleasedClient checks what upgrading.md says about clients from 0.5.0 on, once newer rules are turned on. 0.5.0
// can still search the audit log. Every other command that reads the log must fail and say why.
func (l *usedDeployment) auditWithReleasedClient(old build) {
	l.t.Helper()
	frank := l.users["frank"]
	searches := []string{"audit list --since 1d", "audit export --since 1d", "audit grants --since 1d", "audit report --out released.html"}
	replays := []string{"audit verify", "audit list", "audit show g-" + l.stems["open"], "cluster backup new --to " + read(l.t, l.age+".pub")}
	refused := append(replays, searches...)
	cause := "this pim-ssh is too old"
	if l.release.rules == 8 {
		refused = replays
		cause = "written by a newer pim-brokerd"
		for _, command := range searches {
			frank.mustRun(old, 0, strings.Fields(command)...)
		}
	}
	for _, command := range refused {
		out, talk, code := frank.run(old, strings.Fields(command)...)
		if code != 1 || !strings.Contains(talk, cause) {
			l.t.Errorf("%s: exit %d\n%s%s", command, code, out, talk)
		}
	}
}

// rollBackHost downgrades the host db1 to a release and upgrades it again. After each step, it checks that a grant opens
// and ends there.
func (l *usedDeployment) rollBackHost(old, today build) {
	l.t.Helper()
	m := l.machines["db1"]
	for _, b := range []build{old, today} {
		const what = "after a rollback"
		m.stop(l.t)
		m.runAgent(b)
		l.request(b, what, "erin", "db-admin@db1", "--for", "20m")
		l.approve(b, what, "bob")
		l.awaitOpen("db1", what)
		l.users["erin"].mustRun(b, 0, "return", "g-"+l.stems[what], "--no-wait")
		waitFor(l.t, "the grant ends on db1", func() bool { return !m.isOpen(l.stems[what]) })
	}
}

// verifyAuditLogs waits until `pim-ssh audit verify` of the given build succeeds, which checks every broker's audit log.
func (l *usedDeployment) verifyAuditLogs(b build) {
	l.t.Helper()
	waitFor(l.t, "every broker's audit log verifies", func() bool {
		_, _, code := l.users["frank"].run(b, "audit", "verify")
		return code == 0
	})
}

// wantSameAuditLog checks that all brokers have the same audit log, with each request in kept at the index that was
// acknowledged. It also checks that no broker has logged a mismatch or a panic.
func (l *usedDeployment) wantSameAuditLog(b build, kept map[uint64]broker.RequestID) {
	l.t.Helper()
	waitFor(l.t, "all audit logs have the same root hash", func() bool {
		roots := map[any]bool{}
		for _, one := range l.readJSON(b, "frank", "audit", "verify") {
			roots[one.(map[string]any)["root"]] = true
		}
		return len(roots) == 1
	})
	events := l.readJSON(b, "frank", "audit", "list")
	for index, id := range kept {
		if int(index) >= len(events) {
			l.t.Fatalf("event %d was acknowledged, and there are %d", index, len(events))
		}
		leaf, err := json.Marshal(events[index])
		must(l.t, err)
		var filed struct{ Proof statement.Proof }
		must(l.t, json.Unmarshal(leaf, &filed))
		if got := broker.StemOf(filed.Proof.Hash()).Request(); got != id {
			l.t.Errorf("event %d was acknowledged as %s and is %s", index, id, leaf)
		}
	}
	for _, name := range brokerNames {
		if text := l.brokers[name].log.String(); strings.Contains(text, "differs") || strings.Contains(text, "panic") {
			l.t.Errorf("%s logged a mismatch or a panic:\n%s", name, text)
		}
	}
}

// upgradeHosts restarts every host with the given build, and checks that the right grants are open and that no stored file
// is rejected. db1 also reboots and cannot reach the brokers, so it must recover its grants from its disk alone.
func (l *usedDeployment) upgradeHosts(b build) {
	l.t.Helper()
	refused := map[string][]string{}
	for name, m := range l.machines {
		refused[name] = m.names("lib/pim-ssh/host/aside")
		if m.cmd != nil {
			m.stop(l.t)
		}
		if name == "db1" {
			m.write("etc/pim-ssh/host.yaml",
				"exempt: [{account: backup, as: root, commands: [/usr/bin/rsync --server]}]\nbroker: 127.0.0.1:1\n")
			must(l.t, os.RemoveAll(m.path("run/pim-ssh")))
			m.systemd.reboot()
		}
		m.log.reset()
		m.runAgent(b)
	}
	l.awaitOpen("db1", "open")
	l.awaitOpen("db1", "coded")
	l.awaitLog("gone", "removed")
	for host, ended := range map[string][]string{"db1": {"void", "pending", "scheduled"},
		"web1": {"revoked", "returned"}, "gone": {"removed"}} {
		for _, what := range ended {
			if l.machines[host].isOpen(l.stems[what]) {
				l.t.Errorf("the grant %q is open on %s after the upgrade", what, host)
			}
		}
	}
	m := l.machines["db1"]
	m.stop(l.t)
	m.write("etc/pim-ssh/host.yaml", "")
	m.runAgent(b)
	for name, m := range l.machines {
		if now := m.names("lib/pim-ssh/host/aside"); !slices.Equal(now, refused[name]) {
			l.t.Errorf("%s rejected files of its own disk: it set %v aside\n%s", name, now, &m.log)
		}
	}
}

// continueRequests checks that the requests and grants from before the upgrade can still be approved, used, reviewed and
// ended. It also uses a recovery code and a host token from before the upgrade.
func (l *usedDeployment) continueRequests(b build) {
	l.t.Helper()
	alice := l.users["alice"]
	alice.mustRun(b, 0, "cert", "g-"+l.stems["open"])
	alice.mustRun(b, 6, "cert", "g-"+l.stems["revoked"])
	l.approve(b, "pending", "carol")
	l.awaitOpen("db1", "pending")
	l.request(b, "coded again", "alice", "coded@db1", "--ticket", "INC-43", "--for", "10m", "--totp", l.phone.recovery[0])
	l.users["bob"].mustRun(b, 0, "revoke", "g-"+l.stems["emergency"], "--wait", "50s")
	l.users["bob"].mustRun(b, 0, "review", "g-"+l.stems["emergency"], "--why", "read the log")
	l.users["erin"].mustRun(b, 0, "return", "g-"+l.stems["scheduled"], "--no-wait")
	l.enrolMachine(b, "late")
	l.users["frank"].mustAnswer(b, "audit", "verify", "--dir", filepath.Join(l.brokers["b1"].dir, "record"))
}

// readOldFiles checks that this build accepts the release's policy.yaml and example files. It also checks the exit codes
// for a usage error and a timeout.
func (l *usedDeployment) readOldFiles(old, today build) {
	l.t.Helper()
	dave := l.users["dave"]
	dave.mustRun(today, 0, "policy", "check", "policy.yaml")
	dave.mustRun(today, 0, "policy", "diff", "policy.yaml")
	dave.mustRun(today, 0, "policy", "test", old.example("scenarios.yaml"), "--policy", old.example("policy.yaml"))
	dave.mustRun(today, 2, "policy", "reboot")
	l.users["erin"].mustRun(today, 5, "request", "db-admin@db1", "--for", "10m", "--why", "nobody answers",
		"--timeout", "1s")
}

// restoreOldBackup restores all brokers from the backup that the release made, and checks that grants, the audit log and
// evidence work afterwards.
func (l *usedDeployment) restoreOldBackup(b build) {
	l.t.Helper()
	l.restore(b, l.backup)
	l.request(b, "after the restore", "alice", "db-admin@db1", "--for", "1h")
	l.approve(b, "after the restore", "bob")
	l.awaitOpen("db1", "after the restore")
	l.verifyAuditLogs(b)
	l.verifyEvidence(b)
}
