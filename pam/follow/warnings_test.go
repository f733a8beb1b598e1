//go:build root

package follow

import (
	"slices"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
)

func TestDailyLimitIsAFindingOnlyWhileBrokersSayThatItIsReached(t *testing.T) {
	t.Parallel()
	d := brokertest.New(t, nil)
	m := hosttest.NewMachine(t, d)
	b := hosttest.NewScriptedBroker(t, d, d.BrokerKey)
	f := newFollower(m, b.Address())
	f.start()
	wait.For(t, "a watch", func() bool { return b.Watches() == 1 })
	now := statement.TimeOf(m.Clock.Wall())
	for _, until := range []statement.Time{now.Add(3600), 0, now.Add(3600), now} {
		b.SendFrame(watch.Frame{Index: hosttest.Index(1), Beat: now, Rules: 7, CeilingUntil: until})
		wait.For(t, "the finding comes or goes", func() bool {
			return slices.ContainsFunc(f.Findings(), func(f finding.Finding) bool { return f.ID == finding.DailyCeiling }) == (until > now)
		})
	}
}
