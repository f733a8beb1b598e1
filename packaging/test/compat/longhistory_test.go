//go:build root && slow && platforms

package compat

import (
	"os"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
)

// A policy history grows long under 0.4.0. This build packs it, and users, hosts and a restore can read the result.
func TestOldClientsStillWorkAfterAnUpgradeCompressesThePolicyHistory(t *testing.T) {
	t.Parallel()
	r := releases[3]
	old := r.build(t)
	today := currentBuild(t)
	l := &usedDeployment{deployment: newDeployment(t, old), release: r, stems: map[string]string{}}
	dave := l.users["dave"]
	l.awaitAnswer(old, "b1")
	l.enrol(old, "db1", "db")
	l.growHistory(old)
	l.users["erin"].mustRun(old, 0, "account", "whoami")
	l.upgradeBrokers(today)
	l.restartHost(today, "db1")
	dave.mustRun(today, 0, "policy", "sign", "policy.yaml", "--out", "next", "--if-revision", "30")
	dave.mustRun(today, 0, "policy", "propose", "next")
	l.raiseRules(today)
	l.useGrant(today, "upgraded")

	dave.mustRun(today, 0, "policy", "chain", "--out", "packed")
	newcomer := newUser(t, t.TempDir())
	newcomer.mustRun(today, 0, "login", "--no-sso", dave.file("packed"), "--user", "alice", "--key", l.users["alice"].file("key"))
	newcomer.mustRun(today, 0, "account", "whoami")
	l.enrol(today, "db2", "db")
	token, err := os.Stat(dave.file("db2.token"))
	must(t, err)
	if token.Size() > 1<<20 {
		t.Errorf("the token has %d bytes", token.Size())
	}

	l.restoreOnce(today)
	l.upgrade(today, "b1")
	l.request(today, "at last", "erin", "db-admin@db2", "--for", "1h")
	l.approve(today, "at last", "bob")
	l.awaitOpen("db2", "at last")
	l.verifyAuditLogs(today)
}

func (l *usedDeployment) growHistory(b build) {
	dave := l.users["dave"]
	key, err := ssh.ParsePrivateKey([]byte(read(l.t, dave.file("key"))))
	must(l.t, err)
	d := brokertest.Deployment{T: l.t, Keys: map[statement.Person]ssh.Signer{"dave": key}}
	d.Chain, err = client.ReadChain([]byte(read(l.t, dave.file("chain"))))
	must(l.t, err)
	d.GrowHistory()
	data, err := client.FormatChainFile(d.Chain.Proofs())
	must(l.t, err)
	write(l.t, dave.file("chain-long"), string(data))
	dave.mustRun(b, 0, "policy", "propose", "chain-long")
}
