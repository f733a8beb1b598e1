//go:build slow

package main

import (
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

// TestRemovedOrWipedBrokersRejoinOnlyWithNewDisk has the same three brokers lose their place and their disks in every
// way, and get others.
func TestRemovedOrWipedBrokersRejoinOnlyWithNewDisk(t *testing.T) {
	newTestCluster(t).steps(
		step{"what join and quarantine say", joinAndQuarantineMessages},
		step{"one that was removed comes back with a new disk only", removedBrokerNeedsNewDisk},
		step{"one that was wiped is helped back", wipedBrokerRejoins},
		step{"one that is needed is not removed", neededBrokerIsNotRemoved},
		step{"a foreign one is let in by nobody", foreignBrokerIsRefused},
	)
}

// neededBrokerIsNotRemoved kills one of three brokers, and checks that an operator can remove that one but neither of
// the others. When the removed broker restarts, it must be refused and told who removed it.
func neededBrokerIsNotRemoved(t *testing.T, r *testCluster) {
	dead := r.follower()
	r.kill(dead)
	dave := r.as("dave")
	for _, name := range r.names {
		if name == dead {
			continue
		}
		_, err := r.submit(dave, r.removal(name))
		if broker.KindOf(err) != broker.Conflict ||
			!strings.Contains(err.Error(), "removing "+string(name)+" would leave the cluster without a majority: only 1 of the 2") {
			t.Errorf("removing %s while %s is dead: %v", name, dead, err)
		}
	}
	if _, err := r.submit(dave, r.removal(dead)); err != nil {
		t.Fatal(err)
	}
	r.waitFor("two brokers that vote", func() bool {
		all, err := r.as("frank").Cluster(t.Context())
		return err == nil && len(voters(all)) == 2 && r.place(all, dead) == api.MembershipRemoved
	})
	r.brokers[dead].output.reset()
	r.start(dead)
	r.waitFor("the sentence", func() bool {
		all, err := r.as("frank").Cluster(t.Context())
		r.must(err)
		for _, b := range all.Brokers {
			for _, told := range b.RefusedBy {
				if b.Name == dead && strings.Contains(told, "dave") {
					t.Logf("%s hears: %s", dead, told)
					return true
				}
			}
		}
		return false
	})
	if _, err := r.submit(r.as("alice"), r.newRequest("alice")); err != nil {
		t.Error(err)
	}
	r.stop(dead)
	r.rejoin(dead)
}

func voters(all api.Cluster) []statement.BrokerName {
	var names []statement.BrokerName
	for _, b := range all.Brokers {
		if b.Membership == api.MembershipVoter {
			names = append(names, b.Name)
		}
	}
	return names
}

func (r *testCluster) place(all api.Cluster, name statement.BrokerName) api.Membership {
	r.t.Helper()
	for _, b := range all.Brokers {
		if b.Name == name {
			return b.Membership
		}
	}
	return ""
}
