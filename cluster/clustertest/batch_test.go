package clustertest

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster"
)

// fileUntilDead submits requests from eight goroutines until isDead returns true. It returns the hash of each accepted
// request, by the index of its event.
func fileUntilDead(c *Cluster, node *cluster.Node, isDead func() bool) map[uint64]statement.Hash {
	var mu sync.Mutex
	var callers sync.WaitGroup
	answered := map[uint64]statement.Hash{}
	d := c.Deployment
	for i := range 8 {
		callers.Go(func() {
			for !isDead() {
				p := d.SignRequest("alice", "web-deploy", "web1", 60, d.Keys["alice"], nil)
				if i%2 == 0 { // this role needs an approval, so the request stays pending
					p = d.SignRequest("alice", "db-admin", "db1", 60, d.Keys["alice"], nil)
				}
				command, _ := fsm.CommandFor(p, 0) // if this fails, the caller notices that no request was accepted
				ctx, cancel := context.WithTimeout(context.Background(), time.Second)
				outcome, err := node.Propose(ctx, command)
				cancel()
				if err != nil {
					return
				}
				mu.Lock()
				answered[outcome.Index] = p.Hash()
				mu.Unlock()
			}
		})
	}
	callers.Wait()
	return answered
}

// TestCrashAtAnyStepOfBatchLosesNoAcknowledgedWrite kills the leader or a follower at one step, and then the other two.
func TestCrashAtAnyStepOfBatchLosesNoAcknowledgedWrite(t *testing.T) {
	for _, at := range []cluster.Point{cluster.PointLog, cluster.PointEvents} {
		for _, when := range []moment{before, within, after} {
			for victim, role := range []string{"leader", "follower"} {
				t.Run(fmt.Sprintf("%s %s %s", role, when, at), func(t *testing.T) {
					WithCluster(t, 3, Setup{}, func(t *testing.T, c *Cluster) {
						dieInABatch(t, c, victim, death{at: at, when: when})
					})
				})
			}
		}
	}
}

func dieInABatch(t *testing.T, c *Cluster, victim int, how death) {
	c.Decide(c.Deployment.Enrolment("web1", "web", brokertest.Key(t)))
	c.Decide(c.Deployment.Enrolment("db1", "db", brokertest.Key(t)))
	names := append([]statement.BrokerName{c.Leader()}, c.Followers()...)
	var calls atomic.Int32
	answered := fileUntilDead(c, c.Node(names[0]), func() bool {
		if calls.Add(1) == 24 {
			c.brokers[names[victim]].dieAt(how)
		}
		return c.Node(names[victim]) == nil
	})
	if c.Node(names[victim]) != nil || len(answered) < 10 {
		t.Fatalf("%d answers, and the broker may still run", len(answered))
	}
	for _, name := range names {
		c.brokers[name].Kill(false)
	}
	c.Start(names[1:]...) // the followers alone must hold every acknowledged event
	c.Ready(names[1:]...)
	c.Start(names[0])
	c.CheckAgreement()
	for _, name := range names {
		leaves := c.Events(name)
		for index, hash := range answered {
			if index >= uint64(len(leaves)) || !bytes.Contains(leaves[index], []byte(broker.StemOf(hash))) {
				t.Errorf("%s has lost event %d", name, index)
			}
		}
	}
}

func TestFollowersLearnOfACommitWithoutWaitingForRaftsTimer(t *testing.T) {
	WithCluster(t, 3, Setup{NoCommitTimer: true}, func(t *testing.T, c *Cluster) {
		for _, follower := range slices.Repeat(c.Followers(), 5) {
			c.File(c.Leader())
			c.WaitFor("the commit", func() bool { return len(c.Events(follower)) == len(c.Events(c.Leader())) })
			c.File(c.Leader())
			c.CheckAgreement()
		}
	})
}

// TestRefusalIsLoggedEvenIfClientDisconnects guards the lockout of codes: a wrong one must count wherever a right one
// would.
func TestRefusalIsLoggedEvenIfClientDisconnects(t *testing.T) {
	WithCluster(t, 3, Setup{}, func(t *testing.T, c *Cluster) {
		d := c.Deployment
		c.Decide(d.Enrolment("web1", "web", brokertest.Key(t)))
		gone, hangUp := context.WithCancel(t.Context())
		hangUp()
		for _, host := range []statement.HostName{"web1", "unknown"} {
			_, before := c.State(c.Leader())
			command, _ := fsm.CommandFor(d.SignRequest("alice", "web-deploy", host, 60, d.Keys["alice"], nil), 0)
			_, err := c.Node(c.Leader()).Propose(gone, command)
			c.WaitFor(fmt.Sprint("an event for ", host, " after ", err), func() bool {
				_, now := c.State(c.Leader())
				return now > before
			})
		}
	})
}
