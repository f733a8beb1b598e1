package cluster_test

import (
	"context"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster"
	"pim-ssh/cluster/clustertest"
	"pim-ssh/cluster/storage"
)

// restoreDisk gives a broker a new data directory, restored from the given events.
func restoreDisk(r *clustertest.Cluster, name statement.BrokerName, proof statement.Proof, leaves [][]byte) {
	r.NewDisk(name, func(config storage.Options) error {
		return storage.Restore(config, storage.Restored{Proof: proof, Events: cluster.IterateEvents(leaves)})
	})
}

func epochAt(r *clustertest.Cluster, at statement.BrokerName) (epoch fsm.Epoch, now statement.Time) {
	r.View(at, func(s *fsm.State) {
		epoch = s.Epoch()
		now = s.Now()
	})
	return epoch, now
}

// waitForAgreedLeader waits until all brokers agree on the leader, and returns its name.
func waitForAgreedLeader(r *clustertest.Cluster) statement.BrokerName {
	leader := r.Leader()
	r.WaitFor("all know the leader", func() bool {
		for _, name := range r.Members() {
			if r.Node(name).Leader() != leader {
				return false
			}
		}
		return true
	})
	return leader
}

// logFutureTimestamp publishes a policy revision, so that the audit log gets a timestamp from the leader's clock. The test
// fails unless that timestamp is far in the future.
func logFutureTimestamp(r *clustertest.Cluster) {
	doc := *r.Deployment.Chain.Current()
	doc.Expires++
	proof := r.Deployment.SignPolicy(r.Deployment.Chain.Next(doc, doc.Expires), "dave")
	r.Decide(proof)
	r.Deployment.AdoptPolicy(proof)
	if _, now := epochAt(r, r.Leader()); now < brokertest.Now()+1000 {
		r.Deployment.T.Fatal("the log's time is not ahead")
	}
}

// TestBrokersRestoredFromABackupContinueWithTheStateInThatBackup kills all three, throws their disks away, and goes on
// from a copy; twice.
func TestBrokersRestoredFromABackupContinueWithTheStateInThatBackup(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		for round := uint64(1); round <= 2; round++ {
			for range 20 {
				r.File(r.Leader())
			}
			backup := r.Events(r.Leader())
			r.File(r.Leader()) // which the backup lacks
			r.Stop(r.Members()...)
			proof := cluster.SignRestore(r.Deployment, uint64(len(backup)), func(b *statement.Restore) {
				b.Epoch = round
			})
			for _, name := range r.Members() {
				restoreDisk(r, name, proof, backup)
				r.Start(name)
			}
			r.Ready(r.Members()...)
			digest, index := r.State("b1")
			if index != uint64(len(backup))+1 {
				t.Errorf("%d events, restored from %d", index, len(backup))
			}
			for _, name := range r.Members() {
				epoch, _ := epochAt(r, name)
				if other, _ := r.State(name); other != digest || epoch.Number != round ||
					epoch.Index != uint64(len(backup)) {
					t.Errorf("%s: epoch %+v, another digest: %v", name, epoch, other != digest)
				}
			}
		}
		for range 3 { // and it stays so over restarts: the restore is not filed again
			r.Stop(r.Members()...)
			r.Start(r.Members()...)
			r.Ready(r.Members()...)
			r.File(waitForAgreedLeader(r))
		}
		if epoch, _ := epochAt(r, "b2"); epoch.Number != 2 {
			t.Errorf("epoch %d", epoch.Number)
		}
	})
}

// TestBrokerThatMissedARestoreIsRefusedByTheOthers: b3 was away while the others were restored, and comes back with its
// disk.
func TestBrokerThatMissedARestoreIsRefusedByTheOthers(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		r.File(r.Leader())
		backup := r.Events(r.Leader())
		r.Stop(r.Members()...)
		proof := cluster.SignRestore(r.Deployment, uint64(len(backup)), nil)
		for _, name := range r.Members()[:2] {
			restoreDisk(r, name, proof, backup)
			r.Start(name)
		}
		r.Start("b3")
		r.Ready("b1", "b2")
		r.File(r.Leader())
		r.WaitFor("b3 hears why", func() bool {
			return r.Logged("b3",
				"pim-brokerd quarantine, then pim-brokerd restore FILE")
		})
		r.WaitFor("the others say so too", func() bool {
			return r.Logged("b1", "its data is from before a restore") ||
				r.Logged("b2", "its data is from before a restore")
		})
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if err := r.Node("b3").ReadLinearizable(ctx, func(*fsm.State) {
			t.Error("it shows its old record")
		}); broker.KindOf(err) != broker.Unavailable {
			t.Errorf("it answers %v", err)
		}
		r.Stop("b3")
		restoreDisk(r, "b3", proof, backup) // long after the others: the first command comes with raft's log
		r.Start("b3")
		r.Ready("b3")
		digest, _ := r.State("b1")
		if other, _ := r.State("b3"); other != digest {
			t.Error("restored later, it differs")
		}
	})
}

// TestRestoredBrokerAnswersNothingUntilAMajorityIsRestored: one restored broker of three shows and takes nothing.
func TestRestoredBrokerAnswersNothingUntilAMajorityIsRestored(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		r.File(r.Leader())
		backup := r.Events(r.Leader())
		r.Stop(r.Members()...)
		restoreDisk(r, "b1", cluster.SignRestore(r.Deployment, uint64(len(backup)), nil), backup)
		r.Start("b1")
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if err := r.Node("b1").ReadLinearizable(ctx, func(*fsm.State) {
			t.Error("it shows something")
		}); broker.KindOf(err) != broker.Unavailable {
			t.Errorf("it answers %v", err)
		}
		if err := r.Node("b1").ReadCurrentState(func(*fsm.State) {
			t.Error("it shows the backup")
		}); broker.KindOf(err) != broker.Unavailable {
			t.Errorf("asked for what is there: %v", err)
		}
	})
}

// TestRestoreResetsAuditLogTimeAfterWrongClock: the leader stamped a year ahead, all refuse everything, and dave begins
// again.
func TestRestoreResetsAuditLogTimeAfterWrongClock(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		year := statement.Seconds(365 * 24 * 3600)
		r.SetClock(year, r.Members()...) // all three believe one wrong clock
		if err := r.Propose(r.Leader()); broker.KindOf(err) != broker.Expired {
			t.Fatalf("alice, whose clock is right: %v", err)
		}
		logFutureTimestamp(r)
		backup := r.Events(r.Leader())
		r.Stop(r.Members()...)
		r.SetClock(0, r.Members()...)
		proof := cluster.SignRestore(r.Deployment, uint64(len(backup)), nil)
		for _, name := range r.Members() {
			restoreDisk(r, name, proof, backup)
			r.Start(name)
		}
		r.Ready(r.Members()...)
		if epoch, now := epochAt(r, "b1"); now != epoch.Begun || now > brokertest.Now() {
			t.Errorf("the log's time is %s, dave said %s", now, epoch.Begun)
		}
		r.File(waitForAgreedLeader(r))
	})
}

// TestClusterCanBeRestoredFromOneSurvivingDisk: two of three are gone for ever. The third's disk goes on as a cluster
// of its own.
func TestClusterCanBeRestoredFromOneSurvivingDisk(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		for range 5 {
			r.File(r.Leader())
		}
		digest, index := r.State("b3")
		r.Stop(r.Members()...)
		s, err := storage.Salvage(r.Disk("b3"))
		if err != nil {
			t.Fatal(err)
		}
		if s.State.Digest() != digest || s.RaftError != nil {
			t.Fatalf("%d of %d events, doubt: %v", s.State.Index(), index, s.RaftError)
		}
		var leaves [][]byte
		for leaf, err := range s.Events() {
			if err != nil {
				t.Fatal(err)
			}
			leaves = append(leaves, leaf)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		proof := cluster.SignRestore(r.Deployment, index, nil)
		for _, name := range r.Members() {
			restoreDisk(r, name, proof, leaves)
			r.Start(name)
		}
		r.Ready(r.Members()...)
		r.File(waitForAgreedLeader(r))
	})
}

// TestABrokerJoinsARestoredCluster: it is told the deployment alone, and learns the epoch from who was restored.
func TestABrokerJoinsARestoredCluster(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		r.File(r.Leader())
		backup := r.Events(r.Leader())
		r.Stop(r.Members()...)
		proof := cluster.SignRestore(r.Deployment, uint64(len(backup)), nil)
		for _, name := range r.Members() {
			restoreDisk(r, name, proof, backup)
			r.Start(name)
		}
		r.Ready(r.Members()...)
		r.ListInPolicy("b4")
		disk := r.Join("b4")
		r.ChangeMember(statement.AddBroker, "b4", disk, false)
		r.WaitForMembers("b1", "b2", "b3", clustertest.MemberID("b4", disk))
		r.File(r.Leader())
		r.CheckAgreement()
		r.Stop("b4")
		r.Start("b4") // which knows the epoch by now, and no other
		r.File(r.Leader())
		r.CheckAgreement()
		if epoch, _ := epochAt(r, "b4"); epoch.Number != 1 {
			t.Errorf("b4 is in epoch %d", epoch.Number)
		}
	})
}

// TestDiskFromBeforeARestoreIsRefused: b4 was a member, was away, and comes back with that disk.
func TestDiskFromBeforeARestoreIsRefused(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		r.ListInPolicy("b4")
		disk := r.Join("b4")
		r.ChangeMember(statement.AddBroker, "b4", disk, false)
		r.WaitForMembers("b1", "b2", "b3", clustertest.MemberID("b4", disk))
		r.CheckAgreement()
		backup := r.Events(r.Leader())
		r.Stop(r.Members()...)
		old := r.Disk("b4")
		proof := cluster.SignRestore(r.Deployment, uint64(len(backup)), nil)
		for _, name := range r.Members() {
			restoreDisk(r, name, proof, backup)
		}
		restored := r.Disk("b4")
		r.SetDisk("b4", old)
		r.Start(r.Members()...)
		r.Ready("b1", "b2", "b3")
		r.WaitFor("b4 hears why", func() bool { return r.Logged("b4", "pim-brokerd quarantine") })
		r.File(r.Leader())
		r.Stop("b4")
		r.SetDisk("b4", restored)
		r.Start("b4")
		r.Ready("b4")
		r.WaitForMembers("b1", "b2", "b3", "b4")
		r.CheckAgreement()
	})
}
