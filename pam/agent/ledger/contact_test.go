//go:build root

package ledger

import (
	"errors"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
)

func TestHostDropsBrokerWithWrongClockOnlyIfAnotherExists(t *testing.T) {
	one := brokertest.New(t, nil)
	two, _ := newDeploymentWithTwoBrokers(t)
	for name, c := range map[string]struct {
		deployment *brokertest.Deployment
		skew       statement.Seconds
		connected  time.Duration
		want       error
	}{
		"a wrong clock for too long": {two, 3600, skewPatience + time.Second, ErrClocksDiffer},
		"a wrong clock for a while":  {two, 3600, skewPatience, nil},
		"a correct clock":            {two, 0, skewPatience + time.Second, nil},
		"the only broker":            {one, 3600, skewPatience + time.Second, nil},
	} {
		t.Run(name, func(t *testing.T) {
			m := hosttest.NewMachine(t, c.deployment)
			m.Clock.Stop()
			a := openLedger(m)
			s := a.NewStream(false, nil)
			m.Clock.Pass(c.connected)
			if err := s.Take(watch.Frame{Beat: a.clock.Now().Add(c.skew)}); !errors.Is(err, c.want) {
				t.Errorf("the heartbeat gives %v, want %v", err, c.want)
			}
		})
	}
}

// Without contact, roles with "offline: strict" would be refused for the whole delay.
func TestHostDoesNotCountAsOfflineWhileARevisionByCustodiansIsPending(t *testing.T) {
	m, rescue := newMachineWithCustodians(t)
	m.Clock.Stop()
	a := openLedger(m)
	a.handleFrames(t, nil, watch.Frame{Policy: &rescue}, beatOf(m))
	a.wantRevision(t, 2)
	if got := a.Snapshot().Contact.Wall; got != a.clock.Now() {
		t.Errorf("the last contact is %q, want the time of the heartbeat", got)
	}
}

func TestLaggingBrokerCannotEndGrantsAfterAgentRestart(t *testing.T) {
	h := newAgingHost(t)
	d := h.grant("alice")
	h.m.Clock.Pass(writePause)
	h.send(watch.Frame{Index: hosttest.Index(10), Beat: h.clock.Now()})
	h.restart()

	h.must(h.NewStream(true, nil).Take(watch.Frame{Index: hosttest.Index(9), Beat: h.clock.Now()}))
	h.runLoop()
	h.wantOpens(d.Stem(), true)
}
