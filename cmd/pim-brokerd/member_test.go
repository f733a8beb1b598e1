package main

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// initBroker creates the keys and configuration of a new broker, and publishes a policy revision that lists it.
func (r *testCluster) initBroker(name statement.BrokerName) {
	r.t.Helper()
	dir := r.t.TempDir()
	b := &testBroker{dir: filepath.Join(dir, string(name)), address: freeAddress(), build: os.Args[0],
		output: &processOutput{}}
	keys, err := prepareKeys(config{Dir: b.dir}.withDefaults(), name, oldKeys)
	r.must(err)
	keys.Address = b.address
	b.config = write(r.t, dir, string(name)+".yaml", fmt.Sprintf("dir: %s\nlisten: %s\n", b.dir, b.address))
	r.brokers[name] = b
	r.names = append(r.names, name)
	current := r.deployment.Chain.Current()
	doc := r.deployment.Chain.Next(*current, current.Expires)
	doc.Brokers = maps.Clone(doc.Brokers)
	doc.Brokers[name] = keys
	proof := r.deployment.SignPolicy(doc, "dave")
	r.submitUntilTaken(proof)
	r.deployment.Chain, err = r.deployment.Chain.Advance(proof)
	r.must(err)
}

// submitUntilTaken submits a signed message as dave, and retries while the brokers are unavailable. The test fails if
// they refuse it.
func (r *testCluster) submitUntilTaken(proof statement.Proof) {
	r.t.Helper()
	client := r.as("dave")
	var err error
	r.waitFor("a decision", func() bool {
		_, err = r.submit(client, proof)
		return broker.KindOf(err) != broker.Unavailable
	})
	r.must(err)
}

var addLine = regexp.MustCompile(`(?m)^then, as an operator: pim-ssh cluster add (\S+) --disk ([0-9a-f]{32})$`)

// join runs pim-brokerd join, and returns the disk ID from the `cluster add` command that it prints.
func (r *testCluster) join(name statement.BrokerName) statement.Disk {
	r.t.Helper()
	said := runProgram(r.t, 0, "join", r.chainFile(r.t.TempDir(), r.deployment.Chain), "--dir", r.brokers[name].dir)
	line := addLine.FindStringSubmatch(said)
	if line == nil || line[1] != string(name) {
		r.t.Fatalf("join says\n%s", said)
	}
	return statement.Disk(line[2])
}

// add adds a broker to the cluster, as the operator dave. If watching is true, the broker does not vote.
func (r *testCluster) add(name statement.BrokerName, disk statement.Disk, watching bool) {
	r.t.Helper()
	r.submitUntilTaken(r.deployment.Sign(statement.Cluster{Head: r.deployment.Head(statement.KindCluster, "dave"),
		Action: statement.AddBroker, Broker: name, Disk: disk, Watching: watching}, "dave"))
	r.brokers[name].disk = disk
}

// removal returns dave's signed message that removes a broker. It names the disk that the broker was added with, or no
// disk if the broker was bootstrapped.
func (r *testCluster) removal(name statement.BrokerName) statement.Proof {
	return r.deployment.Sign(statement.Cluster{Head: r.deployment.Head(statement.KindCluster, "dave"),
		Action: statement.RemoveBroker, Broker: name, Disk: r.brokers[name].disk}, "dave")
}

func (r *testCluster) remove(name statement.BrokerName) {
	r.t.Helper()
	r.submitUntilTaken(r.removal(name))
}

// founder returns a follower that still has the disk that it was bootstrapped with.
func (r *testCluster) founder() statement.BrokerName {
	r.t.Helper()
	leader := r.leader()
	for _, name := range r.names {
		if name != leader && r.brokers[name].disk == "" {
			return name
		}
	}
	r.t.Fatal("no founder follows")
	return ""
}

// waitForMembership waits until the cluster's status shows a broker with the given membership.
func (r *testCluster) waitForMembership(name statement.BrokerName, place api.Membership) {
	r.t.Helper()
	client := r.as("frank")
	r.waitFor(fmt.Sprintf("%s is %s", name, place), func() bool {
		shown, err := client.Cluster(r.t.Context())
		for _, b := range shown.Brokers {
			if err == nil && b.Name == name {
				return b.Membership == place
			}
		}
		return false
	})
}

// waitForLog waits until a broker's log contains what.
func (r *testCluster) waitForLog(name statement.BrokerName, what string) {
	r.t.Helper()
	r.waitFor(fmt.Sprintf("%s is told %q", name, what), func() bool {
		return strings.Contains(r.brokers[name].output.String(), what)
	})
}

// startWriters makes alice and erin request and return grants in the background, until stop is called.
func (r *testCluster) startWriters() (writing *writerLoad, stop func()) {
	return r.startWritersEvery(100 * time.Millisecond)
}

func (r *testCluster) startWritersEvery(pause time.Duration) (writing *writerLoad, stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	writing = &writerLoad{pause: pause}
	var all sync.WaitGroup
	for _, person := range []statement.Person{"alice", "erin"} {
		client := r.as(person)
		all.Go(func() { writing.run(ctx, r, person, client) })
	}
	return writing, func() { cancel(); all.Wait() }
}

// removedBrokerNeedsNewDisk removes a follower under load, and checks that it is refused when it restarts with its old
// disk. Running quarantine, join and cluster add must bring it back.
func removedBrokerNeedsNewDisk(t *testing.T, r *testCluster) {
	writing, stop := r.startWriters()
	defer stop()
	gone := r.founder()
	dir := r.brokers[gone].dir
	r.remove(gone)
	r.waitForMembership(gone, api.MembershipRemoved)
	if said := runProgram(t, 1, "quarantine", "--dir", dir); !strings.Contains(said,
		"first: systemctl stop pim-brokerd") {
		t.Errorf("quarantine of a running broker says %s", said)
	}
	r.stop(gone)
	r.brokers[gone].output.reset()
	r.start(gone)
	r.waitForLog(gone, string(gone)+" was removed by dave at ")
	r.waitForLog(gone, "pim-brokerd quarantine, then pim-brokerd join CHAINFILE")
	r.stop(gone)
	if said := runProgram(t, 1, "join", r.chain, "--dir", dir); !strings.Contains(said,
		"first run: pim-brokerd quarantine") {
		t.Errorf("join on a disk that was removed says %s", said)
	}
	mark, err := os.ReadFile(filepath.Join(dir, "disk"))
	r.must(err)
	if said := runProgram(t, 0, "quarantine", "--dir", dir); !strings.Contains(said,
		"next: pim-brokerd join CHAINFILE") {
		t.Errorf("quarantine says %s", said)
	} else {
		_, undo, _ := strings.Cut(said, "undo it as root with: ")
		r.must(exec.Command("sh", "-c", undo).Run())
	}
	runProgram(t, 0, "quarantine", "--dir", dir) // this fails unless the undo command has put the data back
	kept, err := filepath.Glob(filepath.Join(dir, "quarantine", "*", "disk"))
	r.must(err)
	if len(kept) != 1 {
		t.Fatalf("quarantine holds %v", kept)
	}
	if moved, err := os.ReadFile(kept[0]); err != nil || !bytes.Equal(moved, mark) {
		t.Errorf("quarantine holds disk %s, %v", moved, err)
	}
	r.joinAndAdd(gone)
	stop()
	r.checkNothingLost(writing.writes)
	t.Logf("%d writes, none lost", len(writing.writes))
}

// joinAndAdd runs join on a broker that has no data, starts it, adds it to the cluster, and waits until it votes.
func (r *testCluster) joinAndAdd(name statement.BrokerName) {
	r.t.Helper()
	disk := r.join(name)
	r.start(name)
	r.add(name, disk, false)
	r.waitForMembership(name, api.MembershipVoter)
	r.must(r.waitUntilAnswers(name))
}

// rejoin brings back a broker that was removed and stopped, with a new disk.
func (r *testCluster) rejoin(name statement.BrokerName) {
	r.t.Helper()
	runProgram(r.t, 0, "quarantine", "--dir", r.brokers[name].dir)
	r.joinAndAdd(name)
}

// wipedBrokerRejoins wipes a broker's disk under load. The broker must be refused if it is bootstrapped again, from the
// same signed policy file or another. After join, it must log the commands that an operator has to run. The test then
// removes the leader, and checks that writes continue.
func wipedBrokerRejoins(t *testing.T, r *testCluster) {
	writing, stop := r.startWriters()
	defer stop()
	wiped := r.founder()
	dir := r.brokers[wiped].dir
	r.wipe(wiped)
	doc := *r.deployment.Chain.Current()
	doc.Expires++
	other, err := r.deployment.Chain.Advance(r.deployment.SignPolicy(r.deployment.Chain.Next(doc, doc.Expires), "dave"))
	r.must(err)
	runProgram(t, 0, "bootstrap", r.chainFile(t.TempDir(), other), "--dir", dir)
	r.start(wiped)
	r.waitForLog(wiped, "it was bootstrapped from a different signed policy file")
	r.wipe(wiped)
	runProgram(t, 0, "bootstrap", r.chain, "--dir", dir)
	r.start(wiped)
	r.waitForLog(wiped, "it came back with a different disk")
	r.stop(wiped)
	runProgram(t, 0, "quarantine", "--dir", dir)
	disk := r.join(wiped)
	r.start(wiped)
	r.waitForLog(wiped,
		fmt.Sprintf("an operator must run pim-ssh cluster remove %s, then pim-ssh cluster add %s --disk %s", wiped, wiped,
			disk))
	r.remove(wiped)
	r.add(wiped, disk, false)
	r.waitForMembership(wiped, api.MembershipVoter)
	leader := r.leader()
	r.remove(leader)
	removed := time.Now()
	r.waitForMembership(leader, api.MembershipRemoved)
	r.waitForWrite(writing, removed)
	if next := r.leader(); next == leader {
		t.Errorf("%s still leads", leader)
	}
	r.stop(leader)
	r.rejoin(leader)
	stop()
	r.checkNothingLost(writing.writes)
	t.Logf("%d writes, none lost", len(writing.writes))
}

// allBrokersGetNewKeys lists new identity keys for all three brokers in the policy, and restarts the brokers with them.
// The cluster must work although none of its original identity keys is left.
func allBrokersGetNewKeys(t *testing.T, r *testCluster) {
	current := r.deployment.Chain.Current()
	doc := r.deployment.Chain.Next(*current, current.Expires)
	doc.Brokers = maps.Clone(doc.Brokers)
	for _, name := range r.names {
		key, err := makeKey(statement.Ed25519, filepath.Join(r.brokers[name].dir, "identity.new"), "new")
		r.must(err)
		listed := doc.Brokers[name]
		listed.Identity = key
		doc.Brokers[name] = listed
	}
	proof := r.deployment.SignPolicy(doc, "dave")
	for _, name := range r.names {
		r.must(r.waitUntilAnswers(name))
	}
	if _, err := r.as("dave").Submit(t.Context(), proof); err != nil && broker.KindOf(err) != broker.Unavailable {
		t.Fatal(err)
	}
	var err error
	r.deployment.Chain, err = r.deployment.Chain.Advance(proof)
	r.must(err)
	calls := r.peerClient("b1")
	for _, name := range r.names {
		r.waitFor(string(name)+" knows the old keys no more", func() bool {
			_, err := calls.Events(t.Context(), current.Brokers[name], 0)
			return broker.KindOf(err) == broker.Denied
		})
	}
	for _, name := range r.names {
		r.kill(name)
		r.must(os.Rename(filepath.Join(r.brokers[name].dir, "identity.new"),
			filepath.Join(r.brokers[name].dir, "identity")))
	}
	for _, name := range r.names {
		r.start(name)
	}
	for _, name := range r.names {
		r.must(r.waitUntilAnswers(name))
	}
	_, err = r.submit(r.as("alice"), r.newRequest("alice"))
	r.must(err)
}

// foreignBrokerIsRefused checks that a broker never catches up if it has joined with another deployment's signed policy
// file, even if that lists the same keys for every broker.
func foreignBrokerIsRefused(t *testing.T, r *testCluster) {
	three := r.names
	r.initBroker("b4")
	ours := r.deployment.Chain
	theirs := brokertest.New(t, func(doc *policy.Document) { doc.Brokers = r.deployment.Chain.Current().Brokers })
	r.deployment.Chain = theirs.Chain
	disk := r.join("b4")
	r.deployment.Chain = ours
	r.start("b4")
	r.waitForLog("b4", "it was bootstrapped from a different signed policy file")
	r.add("b4", disk, false)
	r.waitForMembership("b4", api.MembershipCatchingUp)
	r.waitForLog("b4", "it was bootstrapped from a different signed policy file")
	client := r.as("frank")
	r.waitFor("the cluster's view", func() bool {
		shown, err := client.Cluster(t.Context())
		for _, b := range shown.Brokers {
			if err == nil && b.Name == "b4" {
				return b.Membership == api.MembershipCatchingUp && b.Behind == shown.Events
			}
		}
		return false
	})
	_, err := r.submit(r.as("alice"), r.newRequest("alice"))
	r.must(err)
	r.kill("b4")
	r.names = three
}

// joinAndQuarantineMessages checks the exit codes and error messages of join and quarantine.
func joinAndQuarantineMessages(t *testing.T, r *testCluster) {
	r.stop("b1")
	fresh := filepath.Join(t.TempDir(), "b9")
	runProgram(t, 0, "init", "--name", "b9", "--address", "b9:7443", "--dir", fresh)
	other := filepath.Join(t.TempDir(), "b1")
	runProgram(t, 0, "init", "--name", "b1", "--address", "b1:7443", "--dir", other)
	for name, try := range map[string]struct {
		exit  int
		words []string
		says  string
	}{
		"join without a file": {2, []string{"join"}, "Usage:"},
		"join from no file": {1, []string{"join", filepath.Join(fresh, "chain"), "--dir", fresh},
			"no such file"},
		"join of a broker not listed": {1, []string{"join", r.chain, "--dir", fresh},
			"broker b9 is not in this signed policy file; add the lines that pim-brokerd init printed"},
		"join with other keys": {1, []string{"join", r.chain, "--dir", other},
			"the identity key in the policy does not match"},
		"join where bootstrap was typed": {1, []string{"join", r.chain, "--dir", r.brokers["b1"].dir},
			"first run: pim-brokerd quarantine"},
		"quarantine of nothing":  {1, []string{"quarantine", "--dir", fresh}, "contains no broker data"},
		"quarantine with a word": {2, []string{"quarantine", "now"}, "Usage:"},
	} {
		t.Run(name, func(t *testing.T) {
			if said := runProgram(t, try.exit, try.words...); !strings.Contains(said, try.says) {
				t.Errorf("it says\n%s\nwant %q", said, try.says)
			}
		})
	}
}
