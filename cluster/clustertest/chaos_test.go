package clustertest

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/cluster/transport"
)

// TestChaosRunCountsRemovedBrokersTowardQuorumWhileTheyStillVote holds the storm to what it may do: it took a disk away
// while a member that had been taken out, and was gone, still had its vote (seed 48).
func TestChaosRunCountsRemovedBrokersTowardQuorumWhileTheyStillVote(t *testing.T) {
	var votes []transport.Seat
	for _, name := range []statement.BrokerName{"b1", "b2", "b3", "b4"} {
		votes = append(votes, transport.Seat{Name: name, Votes: true})
	}
	for what, c := range map[string]struct {
		votes int
		gone  string
		want  bool
	}{
		"one of two":                         {2, "b1", false},
		"one of three":                       {3, "b1", true},
		"one of four":                        {4, "b1", true},
		"two of four, one of them taken out": {4, "b1 b4", false},
		"two of three":                       {3, "b1 b2", false},
		"nobody knows who votes":             {0, "", false},
	} {
		if got := majority(votes[:c.votes], func(s transport.Seat) bool {
			return !strings.Contains(c.gone, string(s.Name))
		}); got != c.want {
			t.Errorf("%s: %t", what, got)
		}
	}
}

// TestSameChaosSeedProducesSameFaultPlan plays one seed twice: the scheduler may differ, the plan may not.
func TestSameChaosSeedProducesSameFaultPlan(t *testing.T) {
	for seed := range uint64(50) {
		for stream := range uint64(3) {
			a := newDice(seed, stream, 4)
			b := newDice(seed, stream, 4)
			if x, y := a.Uint64(), b.Uint64(); x != y {
				t.Fatalf("seed %d throws %d and %d", seed, x, y)
			}
		}
	}
	names := map[string]bool{}
	all := slices.Concat(faults, dropFaults)
	for _, f := range all {
		names[f.name] = true
	}
	if len(names) != len(all) {
		t.Errorf("two faults have one name: %v", slices.Sorted(maps.Keys(names)))
	}
}
