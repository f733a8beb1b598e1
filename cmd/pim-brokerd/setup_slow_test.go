//go:build slow

package main

import (
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

func TestClusterAddTurnsNewlySetUpBrokersIntoVoters(t *testing.T) {
	t.Parallel()
	b1, first := startWaitingBroker(t, "b1")
	_, second := startWaitingBroker(t, "a2") // clients ask it first, also while it waits
	b3, third := startWaitingBroker(t, "b3")
	_, twin := startWaitingBroker(t, "b1")
	dave := newUser(t)
	erin := newUser(t)
	dave.init(0, first)
	mustSay(t, dave.mustRun(broker.Conflict.ExitCode(), "cluster", "add", second, twin, "--yes"), "already a broker b1")
	mustSay(t, dave.mustRun(broker.Invalid.ExitCode(), "cluster", "add", second, third[:99], "--yes"), "cut short")

	// From here on, erin must sign too.
	key, err := makeKey(statement.Ed25519, erin.file("key"), "erin")
	check(t, err)
	write(t, dave.dir, userPolicy, strings.NewReplacer("\npeople:\n", "\npeople:\n  erin: {keys: [\""+string(key)+"\"]}\n",
		"threshold: 1", "threshold: 2", "people: [dave]", "people: [dave, erin]").Replace(dave.read(userPolicy)))
	dave.mustRun(0, "policy", "propose", dave.file(userPolicy), "--yes")
	erin.mustRun(0, "login", "--no-sso", dave.file(userChain), "--key", erin.file("key"))

	add := []string{"cluster", "add", second, third, "--yes"}
	for range 2 {
		mustSay(t, dave.mustRun(0, add...), "policy approve", "run this command again")
		b3.mustStillWait()
	}
	erin.mustRun(0, "policy", "approve", allMatches(erin.mustRun(0, "inbox", "--json"), `"hash":"(\w{64})"`)[0], "--yes")
	mustSay(t, erin.mustRun(broker.Denied.ExitCode(), add...), "an operator must run this command")
	b3.mustStillWait()

	// An earlier run got as far as handing b3 the policy.
	dave.mustRun(0, "cluster", "status")
	proofs, _, err := readChainFile(dave.file(userChain))
	check(t, err)
	check(t, meet(t, parseJoinCode(t, third)).HandOver(t.Context(), api.Handover{Policies: proofs, Join: true}))
	b3.kill()
	b3.start()
	dave.mustRun(0, add...)
	if status := dave.mustRun(0, "cluster", "status"); strings.Count(status, "voter") != 3 {
		t.Errorf("want three voters:\n%s", status)
	}
	mustSay(t, dave.read(userPolicy), "# Stewards sign", b3.address)
	mustSay(t, dave.mustRun(0, append(add, "--json")...), `{"brokers":["a2","b3"],"state":"added"}`)
	mustSay(t, newUser(t).init(broker.Conflict.ExitCode(), third), "already been used")

	b1.kill()
	erin.eventually("inbox")
}

func TestClusterAddReplacesTheDiskOfAFoundingBroker(t *testing.T) {
	t.Parallel()
	b1, first := startWaitingBroker(t, "b1")
	_, second := startWaitingBroker(t, "b2")
	_, third := startWaitingBroker(t, "b3")
	dave := newUser(t)
	dave.init(0, first)
	mustSay(t, dave.mustRun(0, "cluster", "add", "pim-ssh", "init", second, "--yes"), "with two voting brokers")
	dave.mustRun(0, "cluster", "add", third, "--yes")

	b1.kill()
	runProgram(t, 0, "quarantine", "--dir", b1.dir)
	add := []string{"cluster", "add", b1.line(), "--yes"}
	b1.start()
	(&testCluster{t: t}).waitFor("another broker leads", func() bool {
		status, _, _ := dave.run("cluster", "status")
		return strings.Contains(status, "leads")
	})
	mustSay(t, dave.mustRun(broker.Conflict.ExitCode(), add...), "pim-ssh cluster remove b1")
	b1.kill()
	b1.start() // now the cluster shows the founder with its new disk
	mustSay(t, dave.mustRun(broker.Conflict.ExitCode(), add...), "pim-ssh cluster remove b1")
	dave.mustRun(0, "cluster", "remove", "b1", "--yes")
	dave.mustRun(0, add...)
	dave.eventually("audit", "verify")
}
