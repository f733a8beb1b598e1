package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// wipe kills a broker and deletes its data, but keeps its keys.
func (r *testCluster) wipe(name statement.BrokerName) {
	r.t.Helper()
	r.kill(name)
	for _, part := range []string{"disk", "raft.db", "events.db", "events", "snapshots"} {
		r.must(os.RemoveAll(filepath.Join(r.brokers[name].dir, part)))
	}
}

// restoreAll wipes the named brokers, runs pim-brokerd restore on each, and starts them.
func (r *testCluster) restoreAll(file string, names ...statement.BrokerName) {
	r.t.Helper()
	for _, name := range names {
		r.wipe(name)
		if said := runProgram(r.t, 0, "restore", file, "--dir", r.brokers[name].dir); !strings.Contains(said,
			"next: systemctl start pim-brokerd") {
			r.t.Fatalf("the restore of %s does not print the next step: %s", name, said)
		}
	}
	for _, name := range names {
		r.start(name)
	}
	for _, name := range names {
		r.must(r.waitUntilAnswers(name))
	}
}

// state returns the state that results from replaying a broker's audit log.
func (r *testCluster) state(from statement.BrokerName) *fsm.State {
	r.t.Helper()
	state := fsm.NewState()
	for _, event := range r.log(from) {
		fsm.Evolve(state, event)
	}
	return state
}

// TestLostQuorumIsRecoveredFromTheSurvivor loses two disks, and then two machines.
func TestLostQuorumIsRecoveredFromTheSurvivor(t *testing.T) {
	newTestCluster(t).steps(
		step{"two disks are gone", restoreAfterTwoLostDisks},
		step{"two machines are gone", restoreAfterTwoLostMachines},
	)
}

// restoreAfterTwoLostDisks wipes two of three brokers, and restores the cluster from an export of the third. The
// restore must revoke the active grant, and new requests must work.
func restoreAfterTwoLostDisks(t *testing.T, r *testCluster) {
	dave := r.joinedUser("dave")
	secret, public := dave.ageKey()
	live := r.newRequest("alice")
	if _, err := r.submit(r.as("alice"), live); err != nil {
		t.Fatal(err)
	}
	before := r.state("b2")
	r.wipe("b1")
	r.wipe("b3")
	backup := dave.file("survivor")
	if said := runProgram(t, 1, "export", backup, "--to", public, "--config",
		r.brokers["b2"].config); !strings.Contains(said, "systemctl stop pim-brokerd") {
		t.Errorf("while it runs: %s", said)
	}
	r.kill("b2")
	t.Log(runProgram(t, 0, "export", backup, "--to", public, "--config", r.brokers["b2"].config))
	dave.mustRun(0, "cluster", "restore", "survivor", "--identity", secret, "--why", "two disks lost", "--yes", "--out",
		"epoch")
	r.restoreAll(dave.file("epoch"), r.names...)
	after := r.state("b1")
	if after.Epoch().Number != 1 || after.Epoch().Index < before.Index() {
		t.Errorf("epoch %+v after %d events", after.Epoch(), before.Index())
	}
	if one, ok := after.Request(broker.StemOf(live.Hash()).Request()); !ok ||
		one.Grant.Phase(brokertest.Now()) != broker.PhaseRevoked {
		t.Errorf("alice's grant is %+v", one)
	}
	if _, err := r.submit(r.as("alice"), r.requestAfterEpoch("alice", after.Epoch())); err != nil {
		t.Errorf("a request after the restore fails: %v", err)
	}
}

// requestAfterEpoch waits until the second in which an epoch began has passed, and returns a new signed request.
func (r *testCluster) requestAfterEpoch(person statement.Person, e fsm.Epoch) statement.Proof {
	r.waitFor("the next second", func() bool { return brokertest.Now() > e.Begun })
	return r.newRequest(person)
}

// restoreAfterTwoLostMachines loses b1 and b3 with their keys. The stewards remove both from the policy, and b2 is
// restored as the only broker.
func restoreAfterTwoLostMachines(t *testing.T, r *testCluster) {
	secret := ""
	public := ""
	first := r.joinedUser("dave")
	secret, public = first.ageKey()
	r.kill("b1")
	r.kill("b3")
	r.kill("b2")
	runProgram(t, 0, "export", first.file("survivor"), "--to", public, "--config", r.brokers["b2"].config)
	doc := *r.deployment.Chain.Current()
	doc.Brokers = map[statement.BrokerName]policy.Broker{"b2": doc.Brokers["b2"]}
	next, err := r.deployment.Chain.Advance(r.deployment.SignPolicy(r.deployment.Chain.Next(doc, doc.Expires), "dave"))
	r.must(err)
	r.deployment.Chain = next
	dave := r.joinedUser("dave") // dave joins again, with the new signed policy file
	said := dave.mustRun(0, "cluster", "restore", first.file("survivor"), "--identity", secret, "--why", "one is left",
		"--yes", "--out", "epoch", "-o", "json")
	if !strings.Contains(said, `"policy":2,"brokers":["b2"]`) {
		t.Errorf("it says %s", said)
	}
	if said := runProgram(t, 1, "restore", dave.file("epoch"), "--dir", r.brokers["b1"].dir); !strings.Contains(said,
		"quarantine") && !strings.Contains(said, "this broker cannot decrypt the file") {
		t.Errorf("the restore of b1 fails for an unexpected reason: %s", said)
	}
	r.restoreAll(dave.file("epoch"), "b2")
	state := r.state("b2")
	if state.Chain().Ref() != next.Ref() || state.Epoch().Number != 2 {
		t.Errorf("policy %d, epoch %d", state.Chain().Ref().Revision, state.Epoch().Number)
	}
	if _, err := r.submit(r.as("alice"), r.requestAfterEpoch("alice", state.Epoch())); err != nil {
		t.Error(err)
	}
}
