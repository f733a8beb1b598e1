package alert

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Every entry waits for a review. Those that an announcement describes ring once, and say "drill"; all others ring.
func TestOnlyAnnouncedBreakGlassSessionsAreLabelledAsDrill(t *testing.T) {
	entered := 0
	enter := func(r *testLog, host statement.HostName, ago statement.Seconds, items ...string) {
		entered++
		r.Report(host, statement.Report{What: statement.HostEntered, Service: "sshd", Account: "breakglass",
			Session: fmt.Sprint("e-", len(r.Events)), At: r.Now.Add(-ago), Items: items})
	}
	const c1, c2, c3 = "custodian: c1: x", "custodian: c2: x", "custodian: c3: x"
	for name, c := range map[string]struct {
		happens func(*testLog)
		want    []bool // of each alert: it says drill
	}{
		"two logins, and a third": {func(r *testLog) {
			enter(r, "db1", 0, c1, c2)
			enter(r, "db1", 0, c2, c1)
			enter(r, "db1", 0, c1, c2)
		}, []bool{true, false}},
		"the host is announced again": {func(r *testLog) {
			enter(r, "db1", 0, c1, c2)
			r.announce("db1")
			enter(r, "db1", 0, c1, c2)
		}, []bool{true, true}},
		"other custodians":  {func(r *testLog) { enter(r, "db1", 0, c1, c3) }, []bool{false}},
		"another host":      {func(r *testLog) { enter(r, "web1", 0, c1, c2) }, []bool{false}},
		"the console":       {func(r *testLog) { enter(r, "db1", 0, "tty: tty1") }, []bool{false}},
		"an earlier entry":  {func(r *testLog) { enter(r, "db1", 60, c1, c2) }, []bool{false}},
		"ten minutes later": {func(r *testLog) { r.Now += 601; enter(r, "db1", 0, c1, c2) }, []bool{false}},
		"a login that ends": {func(r *testLog) {
			session := fmt.Sprint("e-", len(r.Events))
			enter(r, "db1", 0, c1, c2)
			r.Report("db1", statement.Report{What: statement.HostLeft, Service: "sshd", Account: "breakglass", Session: session})
			r.report(statement.HostDrilled, "")
			r.Now += 601
			r.report(statement.HostReady, statement.Enforcing)
		}, []bool{true}},
		"logins that stay": {func(r *testLog) {
			enter(r, "db1", 0, c1, c2)
			enter(r, "db1", 0, c1, c2)
			r.report(statement.HostDrilled, "")
			r.Now += 601
			r.report(statement.HostReady, statement.Enforcing)
			r.report(statement.HostReady, statement.Enforcing)
		}, []bool{true, false, false}},
		"after the drill's end": {func(r *testLog) {
			r.report(statement.HostDrilled, "")
			enter(r, "db1", 0, c1, c2)
		}, []bool{false}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newTestLog(t, nil)
			entered = 0
			r.report(statement.HostReady, statement.Enforcing)
			r.announce("db1")
			c.happens(r)
			var got []bool
			for _, a := range r.alerts(policy.BreakglassEntry) {
				got = append(got, strings.HasPrefix(a.Text, "drill, announced by dave: "))
				a.Text = "other words"
				if a.Summary().Drill != got[len(got)-1] {
					t.Errorf("without its text, alert %s is taken for another kind", a.ID)
				}
				if a.Severity != map[bool]policy.Severity{true: policy.Warning, false: policy.Critical}[a.IsDrill()] {
					t.Errorf("%s: %s", a.Severity, a.Text)
				}
			}
			if !slices.Equal(got, c.want) || len(r.detector.Unreviewed) != entered {
				t.Errorf("say drill: %v, want %v; %d wait for a review", got, c.want, len(r.detector.Unreviewed))
			}
		})
	}
}

func TestDrillParticipantsCannotAcknowledgeItsAlert(t *testing.T) {
	r := newTestLog(t, nil)
	r.reportReady("db1")
	r.drill("db1")
	r.Now += hour
	a := r.wantAlerts(t, policy.BreakglassEntry, 1)[0]
	for _, by := range []statement.Person{"dave", "c1", "frank"} {
		r.acknowledge(by, a)
	}
	a = r.alerts(policy.BreakglassEntry)[0]
	if a.AcknowledgedBy != "frank" {
		t.Errorf("%+v", a)
	}
}

// The announcer and the custodians work on two hosts, beside a drill that they prolong by announcing other hosts.
func TestThreat_AnnouncedBreakGlassDrillWithoutAResultRaisesCriticalAlert(t *testing.T) {
	r := newTestLog(t, nil)
	for _, host := range []statement.HostName{"db1", "db2"} {
		r.reportReady(host)
		r.announce(host)
		r.session(host, statement.HostEntered, "e-1")
		r.Now += 60
		r.session(host, statement.HostLeft, "e-1")
	}
	for n := range 3 {
		r.Now += 300
		r.reportReady(weekHost(n))
		r.drill(weekHost(n))
	}
	a := r.wantAlerts(t, policy.BreakglassEntry, 2)[1]
	if a.Severity != policy.Critical || a.IsDrill() || a.Host != "db1" || a.AlsoOn != "db2" ||
		r.detector.Unreviewed["e-1@db1"].Drill != 0 || r.detector.Unreviewed["e-1@db2"].Drill != 0 {
		t.Errorf("%+v", a)
	}
}
