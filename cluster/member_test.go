package cluster_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster"
	"pim-ssh/cluster/clustertest"
	"pim-ssh/cluster/transport"
	"pim-ssh/packaging/test/wait"
)

// TestFourthBrokerVotesAndCountsTowardQuorumOnceAdded waits to be added, follows, votes, and counts: two of four are no
// majority, three are.
func TestFourthBrokerVotesAndCountsTowardQuorumOnceAdded(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		r.File(r.Leader())
		r.ListInPolicy("b4")
		disk := r.Join("b4")
		r.WaitFor("it is told what an operator types", func() bool {
			for _, refusal := range r.Node("b4").Refusals() {
				if strings.Contains(refusal.Why, "an operator must run pim-ssh cluster add b4 --disk "+string(disk)) {
					return true
				}
			}
			return false
		})
		if status := r.Node("b4").Status(); status.Events != 0 || status.Disk != disk {
			t.Errorf("not yet added, it has %d events on disk %s", status.Events, status.Disk)
		}
		r.ChangeMember(statement.AddBroker, "b4", disk, false)
		r.WaitForMembers("b1", "b2", "b3", clustertest.MemberID("b4", disk))
		r.CheckAgreement()
		if refusals := r.Node("b4").Refusals(); len(refusals) > 0 {
			t.Errorf("after it was added, it still reports: %v", refusals)
		}
		for _, name := range []statement.BrokerName{"b1", "b2"} {
			r.Stop(name)
		}
		if err := r.Propose("b4"); broker.KindOf(err) != broker.Unavailable {
			t.Errorf("two of four decided: %v", err)
		}
		r.Start("b1")
		r.WaitFor("three of four decide", func() bool { return broker.KindOf(r.Propose(r.Leader())) == broker.Missing })
		r.Start("b2")
		r.CheckAgreement()
		r.Stop("b4")
		r.Start("b4")
		r.CheckAgreement()
		r.WaitForMembers("b1", "b2", "b3", clustertest.MemberID("b4", disk))
	})
}

// TestNonVotingBrokerServesReadsAndVotesOnlyWhenPromoted reads and refuses to write like any follower, is missed by
// nobody, and gets its vote when an operator says so.
func TestNonVotingBrokerServesReadsAndVotesOnlyWhenPromoted(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		r.ListInPolicy("b4")
		disk := r.Join("b4")
		r.ChangeMember(statement.AddBroker, "b4", disk, true)
		r.WaitForMembers("b1", "b2", "b3", "?"+clustertest.MemberID("b4", disk))
		for range 10 {
			r.File(r.Leader())
			want, _ := r.State(r.Leader())
			if have, _ := r.State("b4"); have != want {
				t.Fatal("it shows less than what was acknowledged")
			}
		}
		if err := r.Propose("b4"); !errors.Is(err, fsm.ErrNotLeader) {
			t.Errorf("it decided: %v", err)
		}
		r.Stop("b1")
		r.Stop("b2")
		if err := r.Node("b4").ReadLinearizable(t.Context(), func(*fsm.State) {}); broker.KindOf(err) != broker.Unavailable {
			t.Errorf("without a majority of those that vote it shows a state: %v", err)
		}
		if state := r.Node("b4").Raft().State(); state != raft.Follower {
			t.Errorf("it is a %s", state)
		}
		r.Start("b1")
		r.Start("b2")
		r.CheckAgreement()
		r.ChangeMember(statement.AddBroker, "b4", disk, false)
		r.WaitForMembers("b1", "b2", "b3", clustertest.MemberID("b4", disk))
	})
}

// TestARemovedBrokerIsRefusedAndToldWhy removes a follower, whose disk returns, and then the leader.
func TestARemovedBrokerIsRefusedAndToldWhy(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		gone := r.Followers()[0]
		r.File(r.Leader())
		r.ChangeMember(statement.RemoveBroker, gone, "", false)
		r.WaitFor("two members", func() bool { return len(r.Node(r.Leader()).Seats()) == 2 })
		r.Stop(gone)
		for range 3 {
			r.File(r.Leader())
		}
		r.Start(gone)
		r.WaitFor("it is told why", func() bool {
			told := r.Node(gone).Refusals()
			return len(told) > 0 && strings.Contains(slices.Collect(maps.Values(told))[0].Why, string(gone)+
				" was removed by dave at ")
		})
		if err := r.Node(gone).ReadLinearizable(t.Context(), func(*fsm.State) {}); broker.KindOf(err) != broker.Unavailable {
			t.Errorf("it shows a state: %v", err)
		}
		if _, have := r.State(r.Leader()); r.Node(gone).Status().Events >= have {
			t.Error("it was told events")
		}
		r.Stop(gone)
		leader := r.Leader()
		r.ChangeMember(statement.RemoveBroker, leader, "", false)
		r.WaitFor("one member, another leader", func() bool {
			return r.Leader() != leader && len(r.Node(r.Leader()).Seats()) == 1
		})
		r.File(r.Leader())
	})
}

// TestBrokerRemovalWaitsWhileItsVoteIsNeededForQuorum removes a broker while another one is away: without it there
// would be no majority. It goes once the other is back.
func TestBrokerRemovalWaitsWhileItsVoteIsNeededForQuorum(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		leader := r.Leader()
		others := r.Followers()
		r.Stop(others[0])
		r.ChangeMember(statement.RemoveBroker, others[1], "", false)
		r.WaitFor("it says why nothing happens", func() bool {
			return r.Logged(leader, "without it, a majority of the brokers would not be reachable")
		})
		r.File(leader)
		if n := len(r.Node(leader).Seats()); n != 3 {
			t.Errorf("there are %d members", n)
		}
		r.Start(others[0])
		r.WaitFor("two members", func() bool { return len(r.Node(r.Leader()).Seats()) == 2 })
		r.File(r.Leader())
	})
}

// TestWipedBrokerRejoinsUnderLoad loses a follower's disk while people file: the directory is bootstrapped again,
// joined before it was removed, and at last removed, joined and added.
func TestWipedBrokerRejoinsUnderLoad(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		ctx, stop := context.WithCancel(t.Context())
		var filing sync.WaitGroup
		filing.Go(func() {
			pace := time.NewTicker(50 * time.Millisecond)
			defer pace.Stop()
			for ; ctx.Err() == nil; <-pace.C {
				if err := r.Propose(r.Leader()); broker.KindOf(err) != broker.Missing &&
					broker.KindOf(err) != broker.Unavailable {
					t.Errorf("while brokers came and went: %v", err)
				}
			}
		})
		defer filing.Wait()
		defer stop()
		lost := r.Followers()[0]
		r.WaitFor("everybody has met", func() bool {
			return !slices.ContainsFunc(r.Members(), func(name statement.BrokerName) bool {
				return name != lost && !r.Node(name).Knows(lost)
			})
		})
		r.Stop(lost)
		disk := r.Join(lost)
		told := func(what string) func() bool {
			return func() bool {
				for _, refusal := range r.Node(lost).Refusals() {
					if strings.Contains(refusal.Why, what) {
						return true
					}
				}
				return false
			}
		}
		r.WaitFor("it is told what comes first",
			told("an operator must run pim-ssh cluster remove "+string(lost)+", then pim-ssh cluster add "+string(lost)+
				" --disk "+string(disk)))
		r.ChangeMember(statement.RemoveBroker, lost, "", false)
		r.WaitFor("two members", func() bool { return len(r.Node(r.Leader()).Seats()) == 2 })
		r.WaitFor("it is told what is next", told("an operator must run pim-ssh cluster add "+string(lost)+" --disk "+
			string(disk)))
		r.ChangeMember(statement.AddBroker, lost, disk, false)
		r.WaitFor("it votes", func() bool {
			return slices.Contains(r.Node(r.Leader()).Seats(), transport.Seat{Name: lost, Disk: disk, Votes: true})
		})
		stop()
		filing.Wait()
		r.CheckAgreement()
	})
}

// TestABrokerIsAddedDuringAPartition adds one while another is cut off, which learns of it when it is back.
func TestABrokerIsAddedDuringAPartition(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		away := r.Followers()[0]
		r.ListInPolicy("b4")
		r.Isolate(away)
		disk := r.Join("b4")
		r.ChangeMember(statement.AddBroker, "b4", disk, false)
		r.WaitForMembers("b1", "b2", "b3", clustertest.MemberID("b4", disk))
		r.File(r.Leader())
		r.Heal(away)
		r.CheckAgreement()
		if n := len(r.Node(away).Seats()); n != 4 {
			t.Errorf("%s knows %d members", away, n)
		}
	})
}

// TestBrokerGetsNoVoteBeforeItKnowsThatItIsAMember holds a new broker's first write, in a cluster with so few events
// that it is within reach without any. With a vote it would count towards the majority, and refuse every candidate.
func TestBrokerGetsNoVoteBeforeItKnowsThatItIsAMember(t *testing.T) {
	clustertest.WithCluster(t, 3, checked, func(t *testing.T, r *clustertest.Cluster) {
		r.ListInPolicy("b4")
		disk := r.Join("b4")
		added := clustertest.MemberID("b4", disk)
		_, release := r.HoldWrite("b4", cluster.PointLog)
		r.ChangeMember(statement.AddBroker, "b4", disk, false)
		r.Pass(15 * time.Second)
		r.WaitForMembers("b1", "b2", "b3", "?"+added)
		release()
		r.WaitForMembers("b1", "b2", "b3", added)
		r.Stop(r.Leader())
		r.FileAnywhere() // by three of four
	})
}

// TestRestartedBrokerFollowsANewLeader replaces a broker while another is down, and has the new one lead when
// that comes back, knowing nothing of it.
func TestRestartedBrokerFollowsANewLeader(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		r.ListInPolicy("b4")
		disk4 := r.Join("b4")
		r.ChangeMember(statement.AddBroker, "b4", disk4, false)
		r.WaitForMembers("b1", "b2", "b3", clustertest.MemberID("b4", disk4))
		r.CheckAgreement()
		r.Stop("b3")
		r.ChangeMember(statement.RemoveBroker, "b2", "", false)
		r.WaitForMembers("b1", "b3", clustertest.MemberID("b4", disk4))
		r.Stop("b2")
		disk2 := r.Join("b2")
		r.ChangeMember(statement.AddBroker, "b2", disk2, false)
		r.WaitForMembers("b1", "b3", clustertest.MemberID("b2", disk2), clustertest.MemberID("b4", disk4))
		r.WaitFor("b2 leads", func() bool {
			leader := r.Leader()
			if leader != "b2" {
				_ = r.Node(leader).Raft().LeadershipTransferToServer(raft.ServerID(clustertest.MemberID("b2", disk2)),
					"b2").Error()
			}
			return leader == "b2"
		})
		r.File("b2")
		r.Start("b3")
		r.CheckAgreement()
		if leader := r.Leader(); leader != "b2" {
			t.Logf("%s leads by now", leader)
		}
	})
}

// TestAJoiningBrokerGetsASnapshotAndTheEvents joins a cluster whose raft logs are cut.
func TestAJoiningBrokerGetsASnapshotAndTheEvents(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		for range 40 {
			r.File(r.Leader())
		}
		truncateRaftLogs(r)
		r.ListInPolicy("b4")
		disk := r.Join("b4")
		r.ChangeMember(statement.AddBroker, "b4", disk, false)
		r.WaitForMembers("b1", "b2", "b3", clustertest.MemberID("b4", disk))
		r.CheckAgreement()
	})
}

// TestBrokerOfAnotherDeploymentIsRefused joins with the chain file of another deployment, that has a broker of that
// name too.
func TestBrokerOfAnotherDeploymentIsRefused(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		r.ListInPolicy("b4")
		own := r.Deployment
		r.Deployment = brokertest.New(t, func(doc *policy.Document) {
			doc.Brokers["b4"] = own.Chain.Current().Brokers["b4"]
		})
		disk := r.Join("b4")
		r.Deployment = own
		r.ChangeMember(statement.AddBroker, "b4", disk, false)
		r.WaitFor("the others refuse it", func() bool { return r.Logged(r.Leader(), "bootstrapped from a different signed policy file") })
		r.WaitFor("it is let in by raft alone", func() bool { return len(r.Node(r.Leader()).Seats()) == 4 })
		r.File(r.Leader())
		if events := r.Node("b4").Status().Events; events != 0 {
			t.Errorf("it was told %d events", events)
		}
		if slices.Contains(r.Node(r.Leader()).Seats(), transport.Seat{Name: "b4", Disk: disk, Votes: true}) {
			t.Error("it votes")
		}
	})
}

// TestLeaderThatReachesOnlyANonVotingBrokerServesNoReads leaves a leader alone with a broker that watches: from then on
// it shows nothing, though raft would take the watcher's answer to a heartbeat for a vote until the lease ends.
func TestLeaderThatReachesOnlyANonVotingBrokerServesNoReads(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		r.ListInPolicy("b4")
		disk := r.Join("b4")
		r.ChangeMember(statement.AddBroker, "b4", disk, true)
		r.WaitForMembers("b1", "b2", "b3", "?"+clustertest.MemberID("b4", disk))
		leader := r.Leader()
		for _, name := range []statement.BrokerName{"b1", "b2", "b3"} {
			if name != leader {
				r.Stop(name)
			}
		}
		for range 100 { // raft asks the watcher first in some of them
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
			err := r.Node(leader).ReadLinearizableAsLeader(ctx, func(*fsm.State) {})
			cancel()
			if err == nil {
				t.Fatal("a leader without any other that votes shows a state")
			}
		}
	})
}

// TestSingleBrokerClusterCanGrowToThree grows a cluster of one, and loses the first.
func TestSingleBrokerClusterCanGrowToThree(t *testing.T) {
	clustertest.WithCluster(t, 1, clustertest.Setup{Spares: 1}, func(t *testing.T, r *clustertest.Cluster) {
		start := time.Now()
		r.File("b1")
		for _, name := range []statement.BrokerName{"b2", "b3"} {
			r.ListInPolicy(name)
			r.ChangeMember(statement.AddBroker, name, r.Join(name), false)
		}
		r.WaitFor("three members that vote", func() bool {
			return !slices.ContainsFunc(r.Node(r.Leader()).Seats(), func(s transport.Seat) bool { return !s.Votes }) &&
				len(r.Node(r.Leader()).Seats()) == 3
		})
		t.Logf("three after %s", time.Since(start))
		r.CheckAgreement()
		r.Stop("b1")
		r.File(r.Leader())
		r.Start("b1")
		r.CheckAgreement()
	})
}

// TestReplacementDiskCannotVoteUntilAdded loses the disk of one of the two brokers that had acknowledged something. The
// third has not heard of it, and asks the empty disk that came in its place for the vote it would need to lead.
func TestReplacementDiskCannotVoteUntilAdded(t *testing.T) {
	clustertest.WithCluster(t, 3, clustertest.Setup{}, func(t *testing.T, r *clustertest.Cluster) {
		leader := r.Leader()
		late := r.Followers()[0]
		lost := r.Followers()[1]
		r.File(leader)
		r.Ready(late)
		r.Stop(late)
		for range 5 {
			r.File(leader)
		}
		_, acknowledged := r.State(leader)
		r.Stop(lost)
		r.Stop(leader)
		r.Join(lost)
		r.Start(late)
		if wait.Poll(5*time.Second, func() bool { return r.Node(late).Raft().State() == raft.Leader }) {
			t.Fatal("it leads, by the vote of a disk that has forgotten everything")
		}
		r.Start(leader)
		r.Ready(leader, late)
		if _, index := r.State(late); index < acknowledged {
			t.Errorf("%d events, %d were acknowledged", index, acknowledged)
		}
	})
}
