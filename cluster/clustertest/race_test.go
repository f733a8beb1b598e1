//go:build slow && datarace

package clustertest

import "testing"

// The race detector makes tests several times slower, so CI gives it only these. `make soak` gives it the whole cluster.
func TestAClusterHasNoDataRace(t *testing.T) {
	t.Run("under faults", TestClusterMatchesModelUnderRandomFaults)
	t.Run("when the leader changes", TestLeaderReadIsNeverOlderThanEarlierFollowerRead)
	t.Run("while a snapshot is sent", TestLaggingBrokerNeededForQuorumCatchesUpBySnapshot)
}
