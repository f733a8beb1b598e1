package clustertest

import (
	"context"
	"testing"
	"time"
)

// TestChaosRunRestartsBrokersThatDieWhileItRepairsTheCluster has a majority die just after healing has started what was
// down, as a broker does that was in the middle of its planned death. Operators are still waiting for the cluster.
func TestChaosRunRestartsBrokersThatDieWhileItRepairsTheCluster(t *testing.T) {
	WithCluster(t, 3, Setup{}, func(t *testing.T, c *Cluster) {
		r := &Run{cluster: c}
		r.beginEpoch(nil)
		r.operate(func() error {
			c.Pass(time.Millisecond)
			c.Kill("b1")
			c.Kill("b2")
			ctx, cancel := context.WithTimeout(t.Context(), memberTimeout)
			defer cancel()
			return r.listLastBroker(ctx)
		})
		r.heal()
		c.CheckAgreement()
	})
}
