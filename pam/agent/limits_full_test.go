package agent

import (
	"errors"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/spool"
)

func TestAccessEndsWithEveryTableFull(t *testing.T) {
	h := newAgingHost(t)
	h.m.FillReports(2)
	h.restart()
	h.MaxEnds, h.limits.dossiers = 8, 4
	live := h.grant("alice")
	r := statement.Report{What: statement.SessionRefused, Service: "sudo", At: h.Clock.Now(), Why: "no"}
	span := broker.RequestSpan{Person: "erin", Asked: h.Clock.Now(), Until: h.Clock.Now() + 3600}
	h.withdrawMany(6, span)
	if used := h.LimitsUsed(); used["ends"] != 0.75 {
		t.Errorf("three quarters are used, and metrics get %v", used)
	}
	h.withdrawMany(20, span)
	for range 10 {
		h.show(broker.Dossier{Request: h.request("mallory", nil)}, false)
		h.Reports.Put(r)
		h.Reports.Flush()
	}
	for range 4096 { // more than the queue takes
		h.Reports.Put(r)
	}
	h.revoke(live)
	h.restart()
	h.show(live, false)
	h.pass(time.Second)
	h.grant("erin")
}

func TestTheLoopDeletesOldFilesThatWereSetAside(t *testing.T) {
	h := newAgingHost(t)
	h.m.WriteFile(h.Spool.Path(spool.ReportDir, "refused.json"), "{}", 0o600)
	h.Spool.SetAside(errors.New("no"), spool.ReportDir, "refused.json")
	before := countFiles(t, h.m, spool.AsideDir)
	h.pass(91 * day)
	if n := countFiles(t, h.m, spool.AsideDir); before != 1 || n != 0 {
		t.Errorf("%d of %d files stay", n, before)
	}
}

// alice extends her grant again and again. What she started under the first goes on, also when the grants in between
// have expired. They keep no unit.
func TestAChainOfExtensionsKeepsNoIdleUnits(t *testing.T) {
	x := newGrantHost(t, nil)
	last := x.first
	extend := func(duration statement.Seconds) {
		last = x.deployment.Extension(last, duration, brokertest.Key(t), nil, "bob")
		x.takeDossiers(last)
	}
	extend(600)
	second := last
	for range 8 {
		extend(4 * 3600)
	}
	x.passSeconds(601)
	x.waitPresent(second, true)
	x.passSeconds(700)
	x.waitPresent(second, false)
	x.m.Clock.Pass(30 * time.Hour)
	if err := x.HandleFrame(api.Frame{Beat: x.Clock.Now()}, &ledger.Listing{}); err != nil {
		t.Fatal(err)
	}
	x.passTime(time.Hour + time.Second)
	x.settle()
	x.wantAlive(x.runs, true)
	x.wantTimersAtEndOf(x.first, last)
	if stems, err := x.m.Units.Stems(t.Context()); len(stems) != 2 {
		t.Errorf("units of %v: %v", stems, err)
	}
	x.passTime(2 * time.Hour)
	x.wantAlive(x.runs, false)
}
