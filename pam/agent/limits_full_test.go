package agent

import (
	"bytes"
	"context"
	"os"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/report"
	"pim-ssh/pam/spool"
)

func TestAccessEndsWithEveryTableFull(t *testing.T) {
	h := newAgingHost(t)
	h.MaxEnds, h.limits.dossiers, h.Reports.MaxWaiting = 8, 4, 8
	live := h.grant("alice")
	r := statement.Report{What: statement.SessionRefused, Service: "sudo", At: h.Clock.Now(), Why: "no"}
	span := broker.RequestSpan{Person: "erin", Asked: h.Clock.Now(), Until: h.Clock.Now() + 3600}
	h.withdrawMany(6, span)
	for range 6 {
		h.Reports.Write(r)
	}
	if used := h.LimitsUsed(); used["ends"] != 0.75 || used["reports"] != 0.75 {
		t.Errorf("three quarters are used, and metrics get %v", used)
	}
	h.withdrawMany(20, span)
	for range 10 {
		h.show(broker.Dossier{Request: h.request("mallory", nil)}, false)
		h.Reports.Write(r)
	}
	for range 2 * report.QueueSize {
		h.Reports.Put(r)
	}
	h.revoke(live)
	h.restart()
	h.show(live, false)
	h.pass(time.Second)
	h.grant("erin")
}

func TestRefusedReportsAreLimitedAndExpire(t *testing.T) {
	h := newAgingHost(t)
	h.Reports.MaxRefused = 2
	for range 5 {
		h.Reports.Write(statement.Report{What: statement.SessionRefused, Service: "sudo", At: h.Clock.Now(), Why: "no"})
	}
	h.must(h.Reports.Send(t.Context(), func(context.Context, statement.Proof) error {
		return broker.Refusef(broker.Denied, "", "no")
	}))
	if n := countFiles(t, h.m, spool.AsideDir); n != 2 {
		t.Errorf("%d refused reports are kept", n)
	}
	h.pass(91 * day)
	if n := countFiles(t, h.m, spool.AsideDir); n != 0 {
		t.Errorf("%d files stay", n)
	}
}

func TestCommandsDroppedFromSudosLogLeaveAGap(t *testing.T) {
	h := newAgingHost(t)
	h.sudoRuns.Log.Path = h.Spool.Path("sudo.json")
	h.must(os.WriteFile(h.sudoRuns.Log.Path, bytes.Repeat([]byte(" "), 8<<20+1), 0o600))
	h.sudoRuns.Poll()
	h.Reports.Write(statement.Report{What: statement.SessionRefused, Service: "sudo", At: h.Clock.Now(), Why: "no"})
	names, err := h.Spool.List(spool.ReportDir)
	h.must(err)
	if next, err := h.Reports.Read(names[0]); err != nil || next.Sequence != 2 {
		t.Errorf("the first report has the number %d: %v", next.Sequence, err)
	}
}

// No broker takes reports. alice runs sudo again and again under two grants; erin does so before and after.
func TestOnePersonsReportsDisplaceNobodyElses(t *testing.T) {
	h := newAgingHost(t)
	h.Reports.MaxWaiting = 64
	alices, erins := []broker.Dossier{h.grant("alice"), h.grant("alice")}, h.grant("erin")
	run := func(d broker.Dossier, command string) {
		r := statement.Report{Grant: string(d.Stem().Grant()), Service: "sudo", Account: "root", At: h.Clock.Now()}
		r.What, r.Command = statement.CommandRan, command
		h.Reports.Write(r)
		r.What, r.Command = statement.SessionClosed, ""
		h.Reports.Write(r)
	}
	run(erins, "/before")
	for n := range 100 {
		run(alices[n%2], "/flood")
	}
	run(erins, "/after")
	names, err := h.Spool.List(spool.ReportDir)
	h.must(err)
	commands, closed := map[string]int{}, 0
	for _, name := range names {
		r, err := h.Reports.Read(name)
		h.must(err)
		if commands[r.Command]++; r.What == statement.SessionClosed {
			closed += report.MergedCount(r.Why)
		}
	}
	if commands["/before"] != 1 || commands["/after"] != 1 || commands["/flood"] >= 64 || closed != 102 {
		t.Errorf("%v, and %d closed sessions", commands, closed)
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
	x.m.clock.pass(30 * time.Hour)
	if err := x.HandleFrame(api.Frame{Beat: x.Clock.Now()}, &ledger.Listing{}); err != nil {
		t.Fatal(err)
	}
	x.passTime(time.Hour + time.Second)
	x.settle()
	x.wantAlive(x.runs, true)
	x.wantTimersAtEndOf(x.first, last)
	if stems, err := x.m.units.Stems(t.Context()); len(stems) != 2 {
		t.Errorf("units of %v: %v", stems, err)
	}
	x.passTime(2 * time.Hour)
	x.wantAlive(x.runs, false)
}
