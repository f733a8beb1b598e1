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
	"pim-ssh/broker/statement"
)

// TestDataFromEveryReleaseSurvivesRollingUpgrade makes a deployment with each released version, with one of each thing
// that it stores, and replaces that version by this build: all brokers at once, and then the clients and hosts.
// Everything that users could read before must be there afterwards, and keep working.
func TestDataFromEveryReleaseSurvivesRollingUpgrade(t *testing.T) {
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
	for name, m := range l.machines {
		// web1 stays offline, so it must catch up after the upgrade. Hosts before 0.5.0 cannot follow the new brokers.
		if name == "web1" || old.isBefore("0.5.0") {
			m.stop(t)
			before.forgetLiveState(name)
		}
	}
	l.upgradeBrokers(today)
	l.wantSameAuditLog(today, nil)
	l.readEverything(today).wantAll(t, before, "after the upgrade")
	l.wantNoFailedGrant(today, "after the upgrade")
	l.wantRestoreInVerdict(today)
	if t.Failed() {
		return
	}
	if r == previous {
		l.wantRaiseRefused(old, today)
	}
	l.raiseRules(today)
	l.verifyAuditLogs(today)
	l.readEverything(today).wantAll(t, before, "under newer rules")
	l.upgradeHosts(today)
	if r == previous {
		l.wantBrokerRefusesNewerRules(old, today)
		l.useGrant(old, "released client")
		l.auditWithReleasedClient(old)
		for _, b := range []build{old, today} { // a host can still be rolled back
			l.restartHost(b, "db1")
			l.useGrant(b, "db1 runs "+b.version)
		}
	}
	l.continueRequests(today)
	if r == previous {
		l.runJob()
		l.wantPreviousVerifies(l.writeEvidence(today, "with-the-cause-of-a-revocation"))
	}
	l.readOldFiles(old, today)
	if r.rules >= 6 {
		l.verifyReleasedEvidence(old, today, oldEvidence)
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

// auditWithReleasedClient checks that, under newer rules, each command that reads the audit log fails and says why.
func (l *usedDeployment) auditWithReleasedClient(old build) {
	l.t.Helper()
	for _, command := range []string{"audit verify", "audit list", "audit show g-" + l.stems["open"], "audit list --since 1d",
		"audit export --since 1d", "audit grants --since 1d", "audit report --out released.html",
		"cluster backup new --to " + read(l.t, l.age+".pub")} {
		out, talk, code := l.users["frank"].run(old, strings.Fields(command)...)
		if code != 1 || !strings.Contains(talk, "this pim-ssh is too old") {
			l.t.Errorf("%s: exit %d\n%s%s", command, code, out, talk)
		}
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
	alice.mustRun(b, 0, "access", "cert", "g-"+l.stems["open"])
	alice.mustRun(b, 6, "access", "cert", "g-"+l.stems["revoked"])
	l.approve(b, "pending", "carol")
	l.awaitOpen("db1", "pending")
	l.request(b, "coded again", "alice", "coded@db1", "--ticket", "INC-43", "--for", "10m", "--totp", l.phone.recovery[0])
	l.users["bob"].mustRun(b, 0, "revoke", "g-"+l.stems["emergency"], "--wait", "50s")
	l.users["bob"].mustRun(b, 0, "access", "review", "g-"+l.stems["emergency"], "--why", "read the log")
	l.users["erin"].mustRun(b, 0, "cancel", "g-"+l.stems["scheduled"], "--no-wait")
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
	dave.mustRun(today, 0, "policy", "check", old.example("policy.yaml"))
	if !old.isBefore("0.4.0") { // earlier scenarios quote refusals that have since been reworded
		dave.mustRun(today, 0, "policy", "test", old.example("scenarios.yaml"), "--policy", old.example("policy.yaml"))
	}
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
