package alert

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func TestAlertsIgnoreAHostsReportsAboutGrantsThatDoNotCoverIt(t *testing.T) {
	open := func(r *testLog, g broker.Grant) { r.Open(g, "bob") }
	for sentence, c := range map[string]struct {
		before func(*testLog, broker.Grant)
		host   statement.HostName
		counts bool
	}{
		"the grant's host":           {open, "db1", true},
		"another host":               {open, "web1", false},
		"while the request is asked": {func(*testLog, broker.Grant) {}, "db1", false},
		"a host that approvers left out": {func(r *testLog, g broker.Grant) {
			g.Hosts = []statement.HostName{"db2"}
			open(r, g)
		}, "db1", false},
		"a machine that got the name later": {func(r *testLog, g broker.Grant) {
			open(r, g)
			r.Add(&event.HostRemoved{Host: "db1"}, &event.HostEnrolled{Host: "db1"})
		}, "db1", false},
	} {
		t.Run(sentence, func(t *testing.T) {
			r := newTestLog(t, changeRole("db-admin", func(role *policy.Role) {
				role.OnAlert = map[policy.AlertRule]policy.AlertAction{policy.Residue: policy.EndGrant}
			}))
			g := r.request(office)
			r.Now += 10
			c.before(r, g)
			r.alerts("")
			for _, what := range []statement.ReportWhat{statement.SessionOpened, statement.SessionClosed,
				statement.SessionRefused, statement.CommandRan, statement.GrantEnded, statement.ResidueFound} {
				r.Report(c.host, statement.Report{What: what, Grant: string(g.ID), Items: []string{"x"}})
				row := r.detector.Observe(r.Events[len(r.Events)-1])
				if (row.Person == "alice") != c.counts || (row.Request != "") != c.counts ||
					strings.Contains(row.What, "is not covered by "+string(g.ID)) == c.counts {
					t.Errorf("%s: %+v", what, row)
				}
			}
			found := r.alerts(policy.Residue)
			if len(found) != 1 || found[0].Host != c.host || found[0].Involves("alice") != c.counts ||
				strings.Contains(found[0].Next, string(g.ID)) != c.counts {
				t.Errorf("%+v", found)
			}
			if !r.detector.Requests[g.Stem.Request()].Granted {
				open(r, g)
				r.alerts("")
			}
			if due := r.detector.Due; (len(due) > 0) != c.counts {
				t.Errorf("brokers act on %v", due)
			}
		})
	}
}

func TestAlertFloodFromOneHostDoesNotEvictOtherHostsAlerts(t *testing.T) {
	r := newTestLog(t, nil)
	r.report(statement.ResidueFound, "", "a planted file")
	r.Report("web1", statement.Report{What: statement.ResidueFound, Items: []string{"noise"}})
	noise := r.alerts(policy.Residue)[1]
	for range 2 * MaxAlerts {
		r.detector.raise(policy.Residue, noise, "noise")
	}
	kept := r.alerts(policy.Residue)
	if len(kept) > MaxAlerts || !slices.ContainsFunc(kept, func(a Alert) bool { return a.Host == "db1" }) {
		t.Errorf("%d alerts are kept, the oldest is %+v", len(kept), kept[0])
	}
}

func TestAlertsOfManyHostsStayBounded(t *testing.T) {
	r := newTestLog(t, nil)
	r.report(statement.HostEntered, "")
	r.alerts("")
	for n := range MaxAlerts + 1 {
		r.detector.raise(policy.Residue, Alert{Host: statement.HostName(rune('a' + n%10_000))}, "noise")
	}
	if len(r.alerts(policy.BreakglassEntry)) != 1 || len(r.detector.Alerts) > MaxAlerts*3/4 {
		t.Errorf("%d alerts are kept", len(r.detector.Alerts))
	}
}
