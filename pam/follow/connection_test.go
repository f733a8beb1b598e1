//go:build root

package follow

import (
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/hosttest"
)

func TestStrangersCannotMakeAHostReconnectToBrokersTooOften(t *testing.T) {
	t.Parallel()
	d := brokertest.New(t, nil)
	m := hosttest.NewMachine(t, d)
	m.Clock.Stop()
	b := hosttest.NewScriptedBroker(t, d, d.BrokerKey)
	a := newFollower(m, b.Address())
	a.clock.After = func(time.Duration) <-chan time.Time { return nil } // its own pauses never end
	a.start()
	b.Lines <- nil
	wait.For(t, "the stream lost", func() bool { return len(a.disconnected()) > 0 })
	for range cap(b.Lines) {
		b.Lines <- nil // each stream ends at once
	}
	for _, want := range []int{1 + 3, 1 + 3 + 1} {
		for range 20 {
			if a.CatchUp(t.Context()) {
				t.Fatal("it has caught up without a list")
			}
		}
		if b.Watches() != want {
			t.Errorf("%d streams, want %d", b.Watches(), want)
		}
		m.Clock.Pass(5 * time.Second)
	}
}
