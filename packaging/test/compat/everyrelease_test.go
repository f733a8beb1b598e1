//go:build root && slow

package compat

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// A deployment that began with 0.1.0 has events of every release in one audit log. Releases from 0.3.0 on can write
// evidence of them all, move them to an archive, and have the brokers drop them.
func TestAuditLogArchiveAndEvidenceFromEveryReleaseStillVerify(t *testing.T) {
	forEach(t, releases[2:], verifyArchiveOf)
}

func verifyArchiveOf(t *testing.T, last release) {
	old := last.build(t)
	today := currentBuild(t)
	l, grants := newDeploymentOfEveryRelease(t, tested(releases[:slices.Index(releases, last)+1]))
	dave := l.users["dave"]
	frank := l.users["frank"]
	folders := []evidence{l.writeCompleteEvidence(old, "before-the-drop")}
	l.archiveAndDrop(old)
	folders = append(folders, l.writeCompleteEvidence(old, "after-the-drop"))

	wantAll := func(stage string) {
		t.Helper()
		l.verifyAuditLogs(today)
		waitFor(t, "db1 has reconnected to the restarted brokers, so the list of grants is complete", func() bool {
			_, _, code := frank.run(today, "audit", "grants", "--since", "1d", "--require-complete")
			return code == 0
		})
		for _, e := range append(folders, l.writeCompleteEvidence(today, stage)) {
			l.wantEvidence(today, e, grants...)
			frank.mustRun(today, 0, "audit", "evidence", "verify", e.folder, "--deployment", e.deployment, "--require-complete")
			if last == previous {
				l.wantPreviousVerifies(e)
			}
		}
	}
	l.upgradeBrokers(today)
	l.restartHost(today, "db1")
	wantAll("upgraded")
	l.raiseRules(today)
	l.fillAuditLog(1)
	waitFor(t, "this build adds to the archive", func() bool {
		dave.mustRun(today, 0, "audit", "archive")
		periods, _ := filepath.Glob(filepath.Join(l.dir, "archive", "span", "*"))
		return len(periods) > 1
	})
	wantAll("raised")
}

// writeCompleteEvidence writes an evidence folder, and retries until its verdict is not "incomplete". That requires db1 to
// confirm that it has sent all its reports, which it does a few seconds after the last one.
func (l *usedDeployment) writeCompleteEvidence(b build, folder string) (e evidence) {
	l.t.Helper()
	waitFor(l.t, "db1 has confirmed its reports for "+folder, func() bool {
		e = l.writeReleasedEvidence(b, folder)
		out, talk, _ := l.users["frank"].run(b, "audit", "evidence", "verify", folder, "--deployment", e.deployment)
		return !strings.Contains(out+talk, "incomplete:")
	})
	return e
}

// newDeploymentOfEveryRelease upgrades brokers and a host from each release to the next. It returns the names of the
// grants that it opens and revokes, one under each release.
func newDeploymentOfEveryRelease(t *testing.T, releases []release) (l *usedDeployment, grants []string) {
	t.Helper()
	l = &usedDeployment{deployment: newDeployment(t, releases[0].build(t)), release: releases[0], stems: map[string]string{}}
	dave := l.users["dave"]
	for i, r := range releases {
		b := r.build(t)
		if i == 0 {
			for _, name := range brokerNames {
				l.awaitAnswer(b, name)
			}
			l.enrol(b, "db1", "db")
		} else {
			l.upgradeBrokers(b)
			l.restartHost(b, "db1")
		}
		for rules := l.release.rules + 1; rules <= r.rules; rules++ {
			dave.mustRun(b, 0, "cluster", "rules", strconv.Itoa(rules), "--yes")
			if rules == 6 { // from rules 7 on, brokers would keep their events for another week
				l.addArchive(b)
			}
		}
		l.request(b, r.version, "alice", "db-admin@db1", "--for", "1h")
		l.approve(b, r.version, "bob")
		l.awaitOpen("db1", r.version)
		dave.mustRun(b, 0, "revoke", "g-"+l.stems[r.version], "--why", "it is done")
		l.awaitEvent(b, r.version, "HostReported")
		l.release = r
		grants = append(grants, r.version)
	}
	return l, grants
}

// addArchive signs a policy that lets brokers drop archived events after a second.
func (l *usedDeployment) addArchive(b build) {
	l.t.Helper()
	dave := l.users["dave"]
	archive := filepath.Join(l.dir, "archive")
	must(l.t, os.Mkdir(archive, 0o700))
	write(l.t, dave.file("policy.yaml"), read(l.t, dave.file("policy.yaml"))+"archive: {at: "+archive+", keep: 1s}\n")
	dave.mustRun(b, 0, "policy", "sign", "policy.yaml", "--out", "chain2", "--allow-unreadable") // db1 may not have reported yet
	dave.mustRun(b, 0, "policy", "propose", "chain2")
}

// archiveAndDrop moves every event so far to the archive, and waits until the brokers have dropped them.
func (l *usedDeployment) archiveAndDrop(b build) {
	l.t.Helper()
	l.fillAuditLog(1)
	waitFor(l.t, "the brokers have dropped events", func() bool {
		l.users["dave"].run(b, "audit", "archive", "--drop") // it fails until the events are old enough
		out, _, _ := l.users["frank"].run(b, "audit", "verify", "--without-archive")
		return strings.Count(out, "from event") == len(brokerNames)
	})
}
