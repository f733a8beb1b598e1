//go:build slow

package main

import (
	"testing"
	"time"

	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/statement"
)

// TestKillingLeaderUnderLoadLosesNoAcknowledgedWrite kills leaders -9 and stops one in order, and holds every log to
// everything that was ever acknowledged.
func TestKillingLeaderUnderLoadLosesNoAcknowledgedWrite(t *testing.T) {
	r := newTestCluster(t)
	writing, stop := r.startWriters()
	defer stop()
	kills := 20
	if !soak.On {
		kills = 2
	}
	for range kills {
		r.must(r.waitUntilAnswers(r.killLeader(writing)))
	}
	leader := r.leader()
	r.stop(leader)
	r.waitForWrite(writing, time.Now())
	r.start(leader)
	r.must(r.waitUntilAnswers(leader))
	stop()
	r.checkNothingLost(writing.writes)
	t.Logf("%d writes, none lost", len(writing.writes))
}

// killLeader kills the leader, waits for the next acknowledged write, and starts the leader again.
func (r *testCluster) killLeader(writing *writerLoad) statement.BrokerName {
	r.t.Helper()
	leader := r.leader()
	r.kill(leader)
	r.waitForWrite(writing, time.Now())
	r.start(leader)
	return leader
}
