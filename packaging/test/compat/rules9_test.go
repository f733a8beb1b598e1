//go:build root && slow

package compat

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"pim-ssh/broker/protocol/feature"
)

// This file creates the data that 0.6.0 introduced (rules 9), and uses it again after the upgrade.

// useRules9 creates two scheduled requests, which expire when their windows end. One has expired when it returns, and the
// other is still pending.
func (l *usedDeployment) useRules9(b build) {
	l.t.Helper()
	l.request(b, "missed", "erin", "db-admin@db1", "--at", "+1s", "--for", "1s")
	l.request(b, "planned", "erin", "db-admin@db1", "--at", "+3h", "--for", "10m")
	l.awaitEvent(b, "missed", "RequestExpired")
}

// continueRules9 checks that only the pending request can still be approved.
func (l *usedDeployment) continueRules9(b build) {
	l.t.Helper()
	l.users["bob"].mustRun(b, 6, "approve", "r-"+l.stems["missed"], "--yes", "--why", "seen")
	l.approve(b, "planned", "bob")
}

// roleOfTheOnlyAdmin is the text that is appended to policy.yaml to give dave a role that needs no approval, but a review
// afterwards.
const roleOfTheOnlyAdmin = `  alone: {hosts: any, accounts: [root], eligible: [dave], on_alert: {unapproved_grant: review},
    approvals: none, plain_key: true, longest: 1h}
`

// The deployment of TestDataFromEveryReleaseSurvivesRollingUpgrade has several admins, so none of them can close their
// own alerts and reviews.
func TestAlertsAndReviewsClosedBySoleAdminStayClosedAfterUpgrade(t *testing.T) {
	forEach(t, releases[5:], func(t *testing.T, r release) {
		old := r.build(t)
		today := currentBuild(t)
		l := newDeploymentWithAHost(t, r, old)
		dave := l.users["dave"]
		write(t, dave.file("policy.yaml"), read(t, dave.file("policy.yaml"))+roleOfTheOnlyAdmin)
		dave.mustRun(old, 0, "policy", "sign", "policy.yaml", "--out", "chain2", "--allow-unreadable")
		dave.mustRun(old, 0, "policy", "propose", "chain2")
		dave.mustRun(old, 0, "policy", "edit", "auditors=[dave]", "--yes", "--allow-unreadable")
		l.request(old, "own", "dave", "alone@db1")
		grant := "g-" + l.stems["own"]
		dave.mustRun(old, 0, "cancel", grant, "--wait", "50s")
		waitFor(t, "an alert demands a review, and dave gives it", func() bool {
			_, _, code := dave.run(old, "access", "review", grant, "--why", "it was me")
			return code == 0
		})
		closed := 1
		if r.rules < feature.OwnAlertDelay { // later, he must wait a day after removing the other admin
			dave.mustRun(old, 0, "alerts", "ack", "all", "--why", "it was me")
			closed++
		}
		waitFor(t, "the audit log has what dave has closed", func() bool {
			text, _, _ := dave.run(old, "audit", "list")
			return strings.Count(text, "(their own)") >= closed
		})

		readAll := func(b build) answers {
			seen := answers{}
			for _, command := range []string{"alerts --all", "audit list", "audit show " + grant} {
				seen[command] = l.readJSON(b, "dave", strings.Fields(command)...)
			}
			return seen
		}
		before := readAll(old)
		l.upgradeBrokers(today)
		l.raiseRules(today)
		readAll(today).wantAll(t, before, "after the upgrade")
		dave.mustRun(today, 4, "access", "review", grant, "--why", "once more")
		waitFor(t, "the audit log verifies", func() bool {
			_, _, code := dave.run(today, "audit", "verify")
			return code == 0
		})
	})
}

// A host remembers which branch of a forked policy root has kept, so the other branch cannot stop it again.
func TestResolvedPolicyForkStaysResolvedAfterUpgrade(t *testing.T) {
	forEach(t, releases[5:], func(t *testing.T, r release) {
		old := r.build(t)
		today := currentBuild(t)
		l := newDeploymentWithAHost(t, r, old)
		dave := l.users["dave"]
		db1 := l.machines["db1"]
		write(t, dave.file("rival.yaml"), strings.Replace(read(t, dave.file("policy.yaml")), "longest: 4h", "longest: 3h", 1))
		dave.mustRun(old, 0, "policy", "sign", "rival.yaml", "--out", "rival")
		_, rival, _ := strings.Cut(strings.TrimSpace(read(t, dave.file("rival"))), "\n")
		kept := regexp.MustCompile(`[0-9a-f]{64}`).FindString(dave.mustRun(old, 0, "policy", "renew", "--yes", "--allow-unreadable"))
		l.awaitLog("db1", "revision=2")

		restartWithRival := func(b build) {
			db1.stop(t)
			must(t, os.MkdirAll(db1.path("lib/pim-ssh/host/fork"), 0o700))
			write(t, db1.path("lib/pim-ssh/host/fork/00000002.json"), rival)
			db1.log.reset()
			db1.runAgent(b)
		}
		restartWithRival(old)
		l.awaitLog("db1", "same revision number")
		db1.resolveFork(old, kept)

		l.upgradeBrokers(today)
		restartWithRival(today)
		l.request(today, "after the fork", "alice", "db-admin@db1", "--for", "1h")
		l.approve(today, "after the fork", "bob")
		l.awaitOpen("db1", "after the fork")
	})
}

// resolveFork runs `pim-hostd resolve-fork` to keep the policy branch with the given hash. The command cannot restart the
// agent, because the host has no real systemd, so the caller must do that.
func (m *machine) resolveFork(b build, hash string) {
	m.t.Helper()
	out, _ := m.hostd(b, "resolve-fork", hash).CombinedOutput()
	if _, err := os.Stat(m.path("lib/pim-ssh/host/kept-branch.json")); err != nil {
		m.t.Fatalf("%s: pim-hostd resolve-fork: %v\n%s", m.name, err, out)
	}
}

// newDeploymentWithAHost makes a deployment with the host db1 and no requests.
func newDeploymentWithAHost(t *testing.T, r release, b build) *usedDeployment {
	t.Helper()
	l := &usedDeployment{deployment: newDeployment(t, b), release: r, stems: map[string]string{}}
	for _, name := range brokerNames {
		l.awaitAnswer(b, name)
	}
	l.enrol(b, "db1", "db")
	return l
}
