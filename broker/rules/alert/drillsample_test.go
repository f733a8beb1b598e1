package alert

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func (r *testLog) passDrill(hosts ...int) {
	for _, n := range hosts {
		r.Report(weekHost(n), statement.Report{What: statement.HostDrilled, At: r.Now})
	}
}

func TestBreakGlassDrillOnThreeHostsIsEnoughFor90Days(t *testing.T) {
	for name, c := range map[string]struct {
		hosts, passed, untested int
		overdue                 bool
		step                    func(*testLog)
	}{
		"new custodians":       {600, 0, 3, false, func(*testLog) {}},
		"three hosts":          {600, 3, 0, false, func(r *testLog) { r.passDrill(0, 1, 2); r.Now += 89 * day }},
		"90 days later":        {600, 0, 3, true, func(r *testLog) { r.passDrill(0, 1, 2); r.Now += 90 * day }},
		"one host three times": {600, 1, 2, false, func(r *testLog) { r.passDrill(0, 0, 0) }},
		"both of two hosts":    {2, 2, 0, false, func(r *testLog) { r.Now += 90 * day; r.passDrill(0, 1) }},
		"a later failure":      {3, 2, 1, false, func(r *testLog) { r.passDrill(0, 1, 2); r.drill(weekHost(0), "no sudo") }},
		"a host that observes": {0, 0, 0, false, func(r *testLog) { r.report(statement.HostReady, statement.Observing) }},
		"a tested host is removed": {9, 3, 0, false, func(r *testLog) {
			r.passDrill(0, 1, 2)
			r.Add(&event.HostRemoved{Host: weekHost(0)})
		}},
		"a late report from before these custodians": {3, 0, 3, false, func(r *testLog) {
			r.Report(weekHost(0), statement.Report{What: statement.HostDrilled, At: r.Now - day})
		}},
	} {
		r := newTestLog(t, nil)
		r.revise(func(doc *policy.Document) { doc.Breakglass = r.deployment.Custodians(day) })
		for n := range c.hosts {
			r.reportReady(weekHost(n))
		}
		c.step(r)
		r.alerts("")
		if got := r.detector.DrillStatus(r.Now); got.Passed != c.passed || len(got.Untested) != c.untested || got.Overdue != c.overdue {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestOverdueDrillReportedByHostOfOlderReleaseRaisesNoAlert(t *testing.T) {
	for rules, want := range map[int]int{8: 1, 9: 0} {
		r := newTestLog(t, nil).underRules(rules)
		r.reportReady("db1", "breakglass_drill: drill: break-glass has never been tested on this host")
		r.wantAlerts(t, policy.HostFinding, want)
	}
}

func TestAnOverdueDrillRaisesOneAlertForTheFleet(t *testing.T) {
	removeCustodians := func(r *testLog) {
		next := r.deployment.NextPolicy(func(doc *policy.Document) { doc.Breakglass = nil })
		r.Add(&event.PolicyAdopted{Revision: 3, Proof: r.deployment.SignPolicy(next, "dave")})
	}
	for name, c := range map[string]struct {
		rules, raised, open int
		step                func(*testLog)
	}{
		"not yet due":        {9, 0, 0, func(*testLog) {}},
		"overdue":            {9, 1, 1, func(r *testLog) { r.Now += 30 * day }},
		"a quarter later":    {9, 2, 1, func(r *testLog) { r.Now += 100 * day }},
		"drilled in time":    {9, 0, 0, func(r *testLog) { r.passDrill(0, 1, 2); r.Now += 89 * day }},
		"drilled late":       {9, 1, 0, func(r *testLog) { r.Now += 2 * day; r.passDrill(0, 1, 2) }},
		"too few hosts":      {9, 1, 1, func(r *testLog) { r.Now += 2 * day; r.passDrill(0, 1) }},
		"without custodians": {9, 1, 0, func(r *testLog) { r.Now += 2 * day; removeCustodians(r); r.Now += 100 * day }},
		"under rules 8":      {8, 0, 0, func(r *testLog) { r.Now += 30 * day }},
		"after an upgrade":   {8, 0, 0, func(r *testLog) { r.Add(&event.RulesRaised{Rules: 9}); r.Now += 89 * day }},
	} {
		t.Run(name, func(t *testing.T) {
			r := newTestLog(t, nil).underRules(c.rules)
			r.revise(func(doc *policy.Document) { doc.Breakglass = r.deployment.Custodians(day) })
			for n := range 20 {
				r.reportReady(weekHost(n))
			}
			r.Now += 89 * day
			c.step(r)
			r.wantAlerts(t, policy.HostFinding, c.raised)
			if open := r.open(policy.HostFinding); len(open) != c.open {
				t.Errorf("%d are open, want %d", len(open), c.open)
			}
		})
	}
}
