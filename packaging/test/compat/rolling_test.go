//go:build root && slow

package compat

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
)

// A subtest is named after the release that wrote the data. The cluster stays on that release's rules, because a cluster of
// the previous release may never have raised them.
func TestBrokersUpgradeOneAtATimeUnderLoadAndRollBack(t *testing.T) {
	forEach(t, []release{releases[0], previous}, func(t *testing.T, r release) {
		old := previous.build(t)
		today := currentBuild(t)
		l := newUsedDeployment(t, r, r.build(t))
		if r != previous {
			l.upgradeBrokers(old)
			l.upgradeHosts(old)
			l.awaitHostChecks(old)
		}
		readStored := func() answers {
			stored := l.readEverything(old)
			stored.forgetLiveState(slices.Collect(maps.Keys(l.machines))...)
			delete(stored, "frank: access eligibility list") // it says when each role was last used
			return stored
		}
		before := readStored()

		acknowledged := l.replaceEachBroker(today)
		l.readEverything(old).wantAll(t, before, "with the released client, after the upgrade")
		l.readEverything(today).wantAll(t, before, "after the upgrade")

		l.restartHost(today, "db1")
		l.request(today, "new", "alice", "db-admin@db1", "--for", "1h")
		l.approve(today, "new", "bob")
		l.awaitOpen("db1", "new")
		l.approve(today, "pending", "carol")
		l.awaitOpen("db1", "pending")
		l.users["dave"].mustRun(today, 0, "revoke", "g-"+l.stems["open"], "--why", "it is done", "--wait", "50s")
		backup := l.backUp(today, "upgraded")
		upgraded := readStored()

		l.restartHost(old, "db1")
		maps.Copy(acknowledged, l.replaceEachBroker(old))
		l.wantSameAuditLog(old, acknowledged)
		l.readEverything(old).wantAll(t, upgraded, "after the rollback")
		l.users["alice"].mustRun(old, 0, "access", "cert", "g-"+l.stems["new"])
		l.users["alice"].mustRun(old, 6, "access", "cert", "g-"+l.stems["open"])
		l.awaitOpen("db1", "new")
		if l.machines["db1"].isOpen(l.stems["open"]) {
			t.Error("a revoked grant is open again after the rollback")
		}
		l.signRestore(old, backup)
	})
}

// replaceEachBroker restarts one broker at a time with another build, while users and the previous release's clients keep
// working. It returns the requests that were acknowledged meanwhile, by the index of their event.
func (l *usedDeployment) replaceEachBroker(b build) map[uint64]broker.RequestID {
	l.t.Helper()
	old := previous.build(l.t)
	users := l.startUsers(old)
	for _, name := range brokerNames {
		l.upgrade(b, name)
		users.awaitRequests()
		l.useGrant(old, name+" runs "+b.version)
		if name == "b1" { // verify a mixed cluster with both clients
			l.verifyAuditLogs(old)
			l.verifyAuditLogs(currentBuild(l.t))
		}
	}
	users.finish()
	l.t.Logf("%d requests and %d reads while the brokers changed to %s", len(users.acknowledged), users.reads, b.version)
	return users.acknowledged
}

// Hosts of 0.5.0 and later ignore unknown fields, so they need not be upgraded with the brokers.
func TestReleasedHostsGetGrantsRevocationsAndBlocksFromUpgradedBrokers(t *testing.T) {
	forEach(t, releases[4:], func(t *testing.T, r release) {
		today := currentBuild(t)
		l := newDeploymentWithAHost(t, r, r.build(t))
		dave := l.users["dave"]
		db1 := l.machines["db1"]
		open := func(b build, what, user string) {
			l.request(b, what, user, "db-admin@db1", "--for", "1h")
			l.approve(b, what, "bob")
			l.awaitOpen("db1", what)
		}
		revokeAndBlock := func(user string) {
			dave.mustRun(today, 0, "revoke", "g-"+l.stems[user], "--why", "it is done", "--wait", "50s") // db1 must confirm
			if db1.isOpen(l.stems[user]) {
				t.Errorf("%s's revoked grant is still open", user)
			}
			open(today, "blocked", user)
			db1.log.reset()
			dave.mustRun(today, 0, "block", user, "--why", "her laptop was stolen")
			waitFor(t, "db1 blocks "+user+"'s key and ends her grant", func() bool {
				return strings.Contains(db1.log.String(), `msg="key blocked"`) && !db1.isOpen(l.stems["blocked"])
			})
		}

		open(r.build(t), "alice", "alice")
		l.upgradeBrokers(today)
		revokeAndBlock("alice")

		l.raiseRules(today)
		dave.mustRun(today, 0, "policy", "edit", "roles.db-admin.longest=5h", "--yes")
		l.awaitLog("db1", "revision=2")
		open(today, "erin", "erin")
		revokeAndBlock("erin")
		l.verifyAuditLogs(today)
	})
}

// useGrant requests, approves, uses and cancels a grant on db1. It does so as olga, whose lists readEverything leaves out.
func (l *usedDeployment) useGrant(b build, what string) {
	l.t.Helper()
	olga := l.users["olga"]
	l.request(b, what, "olga", "db-admin@db1", "--for", "20m")
	l.approve(b, what, "bob")
	l.awaitOpen("db1", what)
	grant := "g-" + l.stems[what]
	olga.mustRun(b, 0, "access", "cert", grant)
	olga.mustRun(b, 0, "cancel", grant, "--wait", "50s")
	olga.mustRun(b, 6, "access", "cert", grant)
	waitFor(l.t, what+": the grant ends on db1", func() bool { return !l.machines["db1"].isOpen(l.stems[what]) })
}

// restartHost restarts a host's agent with another build.
func (l *usedDeployment) restartHost(b build, name string) {
	l.t.Helper()
	l.machines[name].stop(l.t)
	l.machines[name].runAgent(b)
}
