package alert

import (
	"encoding/json/v2"
	"fmt"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

func (r *testLog) reportReady(host statement.HostName, findings ...string) {
	r.Report(host, statement.Report{What: statement.HostReady, Mode: statement.Enforcing, Items: findings, At: r.Now})
}

func (r *testLog) wantAlerts(t *testing.T, rule policy.AlertRule, n int) []Alert {
	t.Helper()
	got := r.alerts(rule)
	if len(got) != n {
		t.Fatalf("want %d alerts of %s, got %d: %+v", n, rule, len(got), got[:min(len(got), 5)])
	}
	return got
}

func TestOneCauseOnManyHostsIsOneAlert(t *testing.T) {
	reports := func(report statement.Report) func(*testLog, statement.HostName) {
		return func(r *testLog, host statement.HostName) { r.Report(host, report) }
	}
	for rule, happen := range map[policy.AlertRule]func(*testLog, statement.HostName){
		policy.HostFinding: func(r *testLog, host statement.HostName) {
			r.reportReady(host, fmt.Sprintf("breakglass_drill: drill: the last drill was at %s; try: drill %s", r.Now, host))
		},
		policy.HostObserving:      reports(statement.Report{What: statement.HostReady, Mode: statement.Observing}),
		policy.StandingPrivilege:  reports(statement.Report{What: statement.HostPrivileges, Items: []string{"key: backup: x"}}),
		policy.Residue:            reports(statement.Report{What: statement.ResidueFound, Items: []string{"cron: x: new"}}),
		policy.ClockSkew:          reports(statement.Report{Head: statement.Head{Created: monday + day}}),
		policy.RecordContradicted: reports(statement.Report{What: statement.LogRefused}),
		policy.DrillFailed:        func(r *testLog, host statement.HostName) { r.drill(host, "second login: no sudo") },
		policy.ReportsMissing: func(r *testLog, host statement.HostName) {
			r.Add(&event.HostReported{Host: host, Missed: statement.UnknownReports})
		},
		policy.HostRemoved: func(r *testLog, host statement.HostName) { r.Add(&event.HostRemoved{Host: host, Person: "dave"}) },
		policy.DailyBudgetSpent: func(r *testLog, host statement.HostName) {
			r.Add(&event.BudgetSpent{Spender: event.Spender{Host: host}, Bytes: 1e8})
		},
	} {
		t.Run(string(rule), func(t *testing.T) {
			r := newTestLog(t, nil)
			r.revise(setting(policy.HostRemoved, policy.Warning, 0)) // so that no removal is routine
			for n := range 200 {
				r.reportReady(weekHost(n))
				r.Report(weekHost(n), statement.Report{What: statement.HostPrivileges})
			}
			for n := range 200 {
				r.Now += 5
				happen(r, weekHost(n))
			}
			a := r.wantAlerts(t, rule, 1)[0]
			if a.Host != "h000" || a.Listed().Text != a.Summary().What+"; also on h001, h002, h003, h004, h005 and 194 more" {
				t.Errorf("%+v", a)
			}
		})
	}
}

func TestOpenAlertDoesNotSuppressAlertWithDifferentCause(t *testing.T) {
	const rule, other = "sudoers_rule: /etc/sudoers: user1 may run all", "sudoers_rule: /etc/sudoers: user2 may run all"
	for name, next := range map[string]func(*testLog){
		"another finding":    func(r *testLog) { r.reportReady("db2", other) },
		"one finding more":   func(r *testLog) { r.reportReady("db2", rule, other) },
		"on the same host":   func(r *testLog) { r.reportReady("db1", rule, other) },
		"a day later":        func(r *testLog) { r.Now += day + 1; r.reportReady("db2", rule) },
		"once it was closed": func(r *testLog) { r.acknowledge("frank", r.alerts(policy.HostFinding)[0]); r.reportReady("db2", rule) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newTestLog(t, nil)
			r.reportReady("db1", rule)
			next(r)
			r.wantAlerts(t, policy.HostFinding, 2)
		})
	}
}

func TestHostsThatStopEnforcingAtDifferentTimesRaiseAnAlertEach(t *testing.T) {
	r := newTestLog(t, nil)
	stop := func(host statement.HostName) {
		r.reportReady(host)
		r.Report(host, statement.Report{What: statement.HostReady, Mode: statement.Observing})
	}
	stop("db1")
	stop("db1")
	r.Now = r.Now.Add(coincidence + 1)
	stop("db2")
	r.wantAlerts(t, policy.HostObserving, 3)
}

func TestEachBreakGlassSessionOutsideADrillRaisesItsOwnAlert(t *testing.T) {
	r := newTestLog(t, nil)
	r.session("db1", statement.HostEntered, "e-1")
	r.session("db2", statement.HostEntered, "e-1")
	r.wantAlerts(t, policy.BreakglassEntry, 2)
}

func TestAFindingRaisesOneAlertWhileItLasts(t *testing.T) {
	r := newTestLog(t, nil)
	r.report(statement.HostReady, statement.Observing, "disk_full: /var: 9 MB are left")
	for left := range 3 {
		r.reportReady("db1", fmt.Sprintf("disk_full: /var: %d MB are left", 9-left))
		r.Now += 2 * day
	}
	r.wantAlerts(t, policy.HostFinding, 1)
	for range 3 { // it comes and goes
		r.reportReady("db1")
		r.reportReady("db1", "disk_full: /var: 1 MB are left")
	}
	r.wantAlerts(t, policy.HostFinding, 2)
}

func TestAlertDeduplicationSurvivesSaveAndReload(t *testing.T) {
	r := newTestLog(t, nil)
	r.reportReady("db1", "x")
	r.alerts("")
	saved, err := json.Marshal(r.detector)
	r.detector = new(Detector)
	if err != nil || json.Unmarshal(saved, r.detector) != nil || r.detector.Resume(Difference) != nil {
		t.Fatalf("%v: %s", err, saved)
	}
	r.reportReady("db2", "x")
	r.wantAlerts(t, policy.HostFinding, 1)
	r.Now += 2 * day
	r.alerts("")
	if len(r.detector.Shared) > 0 {
		t.Errorf("it still has %v", r.detector.Shared)
	}
}

func TestAlertAfterPowerLossSaysThatHostStoppedUncleanly(t *testing.T) {
	r := newTestLog(t, nil)
	r.reportReady("db1")
	r.Now += hour
	r.reportReady("db1")
	restarted := r.Events[len(r.Events)-1].(*event.HostReported)
	restarted.Missed = statement.UnknownReports
	if what := summary.Of(restarted).What; strings.Contains(what, "000") || !strings.Contains(what, "stopped uncleanly") {
		t.Errorf("the audit log says: %s", what)
	}
	a := r.wantAlerts(t, policy.ReportsMissing, 1)[0]
	if !strings.HasPrefix(a.Text, "db1 stopped uncleanly") || !strings.HasSuffix(a.Text, "after 2026-11-16T09:00:00Z may be lost") ||
		!strings.HasSuffix(a.Next, "journalctl -u pim-hostd --since '2026-11-16 09:00:00 UTC'") {
		t.Errorf("%+v", a)
	}
}
