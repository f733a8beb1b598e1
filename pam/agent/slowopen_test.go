package agent

import (
	"context"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/system"
)

// lateUnits is a PID 1 that takes five seconds for each opening.
type lateUnits struct {
	*hosttest.CgroupUnits
	clock *hosttest.FakeClock
}

func (u lateUnits) Open(ctx context.Context, w system.Window) (system.Cgroup, error) {
	u.clock.Pass(5 * time.Second)
	return u.CgroupUnits.Open(ctx, w)
}

func TestAnOpeningThatTimedOutGoesOnWithoutAnotherPause(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	stem := m.StoreDossier(hosttest.DBAdminDossier("alice", "db1")(d))
	a := m.startAgent()
	a.config.Units = lateUnits{m.Units, m.Clock}
	m.Units.OpenError = context.DeadlineExceeded
	a.reconcile(t.Context())
	m.Units.OpenError = nil
	a.reconcile(t.Context())
	m.WantPresent(stem, true)
	if found := a.unopenedFinding(); found != nil {
		t.Errorf("the host still says %+v", found)
	}
}
