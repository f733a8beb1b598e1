//go:build root

package follow

import (
	"context"
	"crypto/rand"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/hosttest"
)

func TestHostSignsItsCountOfReportsPeriodicallyAndWhenItsBacklogChanges(t *testing.T) {
	var tallies countSchedule
	for _, step := range []struct {
		second    int
		isWaiting bool
		want      hoststate.ReportCount // zero: none is signed
	}{
		{2, false, hoststate.ReportCount{At: 2, Last: 2}},
		{4, true, hoststate.ReportCount{}}, // a report on its way is no backlog
		{6, false, hoststate.ReportCount{}},
		{32, false, hoststate.ReportCount{At: 32, Last: 32}},
		{34, true, hoststate.ReportCount{}},
		{40, true, hoststate.ReportCount{At: 32, Last: 32, Backlog: true}},
		{42, true, hoststate.ReportCount{}},
		{44, false, hoststate.ReportCount{At: 44, Last: 44}},
	} {
		var got hoststate.ReportCount
		if tallies.observe(statement.Time(step.second), time.Duration(step.second)*time.Second, uint64(step.second), step.isWaiting) {
			got = tallies.reportCount
		}
		if got != step.want {
			t.Errorf("after %d s: %+v, want %+v", step.second, got, step.want)
		}
	}
}

// startReady starts a follower whose broker uses rules 7, and waits until the broker has the host's readiness report.
func startReady(t *testing.T, m *hosttest.Machine) (*testFollower, *hosttest.ScriptedBroker) {
	b := hosttest.NewScriptedBroker(t, m.Deployment, m.Deployment.BrokerKey)
	f := startFollower(m, b)
	f.config.Reports.Put(statement.Report{What: statement.HostReady, Service: "pim-hostd", Mode: statement.Enforcing, Version: "0.4.0"})
	f.config.Reports.Flush()
	wait.For(t, "a watch", func() bool { return b.Watches() == 1 })
	b.SendFrame(watch.Frame{Index: hosttest.Index(1), Beat: statement.TimeOf(m.Clock.Wall()), Rules: 7})
	wait.For(t, "the report", func() bool { return len(b.Reports()) > 0 && f.IsSynced() })
	return f, b
}

func TestSignedReportCountIncludesHostsLatestReport(t *testing.T) {
	t.Parallel()
	m := hosttest.NewMachine(t, brokertest.New(t, nil))
	f, b := startReady(t, m)
	identity, _ := statement.KeyOfPublic(f.ledger.Enrolment().Identity.Public())
	m.Clock.Pass(hoststate.ReportCountEvery)
	wait.For(t, "a tally with the report", func() bool {
		p := f.reportCount.Load()
		if p == nil {
			return false
		}
		tally, err := hoststate.OpenReportCount(*p, identity)
		return err == nil && tally.Last == b.Reports()[0].Sequence && !tally.Backlog
	})
}

func TestReportCountIncludesLostReportsAndThoseOfEarlierAgent(t *testing.T) {
	t.Parallel()
	for name, lost := range map[string]uint64{"an earlier agent sent one": 0, "another one was lost": 1} {
		m := hosttest.NewMachine(t, brokertest.New(t, nil))
		earlier, b := startReady(t, m)
		wait.For(t, "the broker's answer", func() bool { return !earlier.config.Reports.HasWaiting() })
		earlier.stop()
		f := newFollower(m, b.Address())
		f.agentDir.SkipSequence(lost)
		f.start()
		wait.For(t, "a tally", func() bool { return f.reportCount.Load() != nil })
		identity, _ := statement.KeyOfPublic(f.ledger.Enrolment().Identity.Public())
		if tally, err := hoststate.OpenReportCount(*f.reportCount.Load(), identity); err != nil || tally.Last != b.Reports()[0].Sequence+lost {
			t.Errorf("%s: %+v, %v", name, tally, err)
		}
	}
}

func TestOnlyPoolHostsReportPoweringOff(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ isInPool, isPoweringOff bool }{{true, true}, {true, false}, {false, true}} {
		pools := brokertest.NewWithPools(t, nil)
		m := hosttest.NewMachine(t, pools.Deployment)
		if c.isInPool {
			m.Dir = t.TempDir()
			token := pools.ByKey("app-1")
			if _, err := m.AgentDir().Enrol(token.File(t), hosttest.MachineID, statement.Ed25519, rand.Reader); err != nil {
				t.Fatal(err)
			}
		}
		f, b := startReady(t, m)
		f.stop()
		f.config.Reports.Put(leftovers())
		if err := f.ReportPowerOff(t.Context(), func(context.Context) bool { return c.isPoweringOff }); err != nil {
			t.Fatal(err)
		}
		sent := b.Reports()
		if last := sent[len(sent)-1]; last.IsPowerOff() != (c.isInPool && c.isPoweringOff) ||
			(last.IsPowerOff() && sent[len(sent)-2].What != statement.ResidueFound) {
			t.Errorf("%+v: sent %+v", c, sent)
		}
	}
}
