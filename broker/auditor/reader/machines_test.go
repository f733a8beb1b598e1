package reader

import (
	"context"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// poolHistory is a signedHistory with the host db1 and the pool host app-1.
type poolHistory struct {
	*signedHistory
	pools *brokertest.Pools
}

func newPoolHistory(t *testing.T) poolHistory {
	h := poolHistory{signedHistory: newSignedHistory(t, 1, 1)}
	h.pools = &brokertest.Pools{Deployment: h.Deployment, Cloud: brokertest.NewProvider(t, "cloud")}
	h.pools.PoolKey, _ = brokertest.PrivateKey(t)
	h.AdoptPolicy(h.SignPolicy(h.NextPolicy(h.pools.AddTo), "dave"))
	h.hosts = append(h.hosts, "app-1")
	h.boot()
	h.passDays(1)
	return h
}

func (h poolHistory) enrolment() statement.Proof {
	return h.pools.Enrol(h.pools.ByKey("app-1"), "app-1", h.hostKeys["app-1"], 0)
}

// boot enrols a new machine as app-1.
func (h poolHistory) boot() {
	h.hostKeys["app-1"] = brokertest.Key(h.T)
	h.sequence["app-1"] = 0
	h.Add(&event.HostEnrolled{Host: "app-1", Proof: h.enrolment()})
	h.report("app-1", 0, readinessReport(""))
}

func (h *signedHistory) identityOf(host statement.HostName) statement.Key {
	return must(statement.KeyOf(h.hostKeys[host].PublicKey()))
}

func (h poolHistory) drop(host statement.HostName) {
	h.Now += 600
	h.Add(&event.HostDropped{Pool: "app", PoolHost: event.PoolHost{Host: host, Identity: h.identityOf(host)}})
}

func (h poolHistory) powerOff() { h.report("app-1", 0, readinessReport(statement.WhyPowerOff)) }

func readinessReport(why string) statement.Report {
	return statement.Report{What: statement.HostReady, Service: "pim-hostd", Mode: statement.Enforcing, Version: "0.4.0", Why: why}
}

// releasedReadinessReport returns a readiness report from version 0.3.0, which never signs a hoststate.Tally to confirm
// that it has sent all its reports.
func releasedReadinessReport() statement.Report {
	r := readinessReport("")
	r.Version = "0.3.0"
	return r
}

func TestHostThatLeavesItsPoolCausesAuditGapUnlessItReportedPowerOff(t *testing.T) {
	const silent = "host-silent app-1"
	for name, c := range map[string]struct {
		happen func(h poolHistory, q *summary.Question)
		want   string
	}{
		"it powers off":                     {func(h poolHistory, _ *summary.Question) { h.powerOff(); h.drop("app-1") }, ""},
		"it powers off, and is listed":      {func(h poolHistory, _ *summary.Question) { h.powerOff(); h.passDays(3, "app-1") }, ""},
		"it is dropped while silent":        {func(h poolHistory, _ *summary.Question) { h.drop("app-1") }, silent},
		"it had closed the period":          {func(h poolHistory, q *summary.Question) { q.Until = h.Now - 10; h.drop("app-1") }, ""},
		"it was dropped before the period":  {func(h poolHistory, q *summary.Question) { h.drop("app-1"); h.passDays(3, "app-1"); q.Since = h.Now }, silent},
		"it was dropped over a week before": {func(h poolHistory, q *summary.Question) { h.drop("app-1"); h.passDays(8, "app-1"); q.Since = h.Now }, ""},
		"it powered off before the period": {func(h poolHistory, q *summary.Question) {
			h.powerOff()
			h.drop("app-1")
			h.passDays(5, "app-1")
			q.Since = h.Now
		}, ""},
		"it started again": {func(h poolHistory, _ *summary.Question) {
			h.powerOff()
			h.report("app-1", 0, readinessReport(""))
			h.drop("app-1")
		}, silent},
		"another key signed the power-off": {func(h poolHistory, _ *summary.Question) {
			own := h.hostKeys["app-1"]
			h.hostKeys["app-1"] = brokertest.Key(h.T)
			h.powerOff()
			h.hostKeys["app-1"] = own
			h.drop("app-1")
		}, silent},
		"it was removed before the period": {func(h poolHistory, q *summary.Question) {
			h.drop("app-1")
			h.Add(&event.HostRemoved{Host: "app-1", Person: "dave", Proof: brokertest.Unsigned(statement.Removal{Name: "app-1", Identity: h.identityOf("app-1")})})
			q.Since = h.Now + 1
		}, ""},
		"it returns": {func(h poolHistory, _ *summary.Question) {
			h.drop("app-1")
			h.Add(&event.HostRenewed{Host: "app-1", Returned: true, Proof: h.enrolment()})
			h.passDays(1)
		}, ""},
		"another machine gets its name": {func(h poolHistory, q *summary.Question) {
			h.drop("app-1")
			h.boot()
			q.Until = h.Now + 10
			h.passDays(1)
		}, silent},
		"a host in no pool is dropped": {func(h poolHistory, q *summary.Question) { h.drop("db1"); h.passDays(8, "db1"); q.Since = h.Now }, "host-silent db1"},
	} {
		h := newPoolHistory(t)
		q := summary.Question{Since: h.began}
		c.happen(h, &q)
		for _, noIndex := range []bool{false, true} {
			got, err := h.answer(t, Selection{Question: q, NoIndex: noIndex}, h.serveAll(t, h.Events))
			if err != nil || reasonsOf(got.Verdict) != c.want {
				t.Errorf("%s, no index %t: %v, %+v", name, noIndex, err, got.Verdict)
			}
		}
	}
}

func TestSignedSequenceNumbersRevealHostReportsThatBrokersHide(t *testing.T) {
	standing := statement.Report{What: statement.HostPrivileges, Service: "pim-hostd"}
	hide := func(h *signedHistory) {
		h.sequence["db1"]++
		h.report("db1", 0, standing)
	}
	for name, happen := range map[string]func(h *signedHistory, q *summary.Question){
		"the gap begins before the period": func(h *signedHistory, q *summary.Question) { q.Since = h.Now + 1; h.Now += hour; hide(h) },
		"the gap begins long before the period": func(h *signedHistory, q *summary.Question) {
			h.Now = h.Now.Add(9 * statement.Day)
			q.Since = h.Now
			hide(h)
		},
		"another key fills the gap": func(h *signedHistory, _ *summary.Question) {
			own := h.hostKeys["db1"]
			h.hostKeys["db1"] = brokertest.Key(h.T)
			h.report("db1", 0, standing)
			h.hostKeys["db1"] = own
			h.report("db1", 0, standing)
		},
		"the enrolment is repeated": func(h *signedHistory, _ *summary.Question) {
			h.Add(&event.HostEnrolled{Host: "db1", Proof: h.Enrolment("db1", "db", h.hostKeys["db1"])})
			hide(h)
		},
	} {
		h := newSignedHistory(t, 1, 1)
		h.passDays(5)
		q := summary.Question{Since: h.began}
		happen(h, &q)
		for _, noIndex := range []bool{false, true} {
			got, err := h.answer(t, Selection{Question: q, NoIndex: noIndex}, h.serveAll(t, h.Events))
			if err != nil || reasonsOf(got.Verdict) != "reports-missing db1" || got.Verdict.Reasons[0].From == 0 {
				t.Errorf("%s, no index %t: %v, %+v", name, noIndex, err, got.Verdict)
			}
		}
	}
}

func TestAPeriodIsIncompleteIfNoBrokerSaysWhichHostsAreConnected(t *testing.T) {
	h := newSignedHistory(t, 1, 1)
	h.passDays(1)
	for until, want := range map[statement.Time]string{0: "host-silent db1", h.Now - hour: ""} {
		s := h.selection(t, Selection{Question: summary.Question{Since: h.began, Until: until}}, h.serveAll(t, h.Events))
		s.statuses = hostStatuses{of: map[statement.HostName]api.HostStateView{}, err: context.DeadlineExceeded}
		if got, err := s.Answer(t.Context(), nil); err != nil || reasonsOf(got.Verdict) != want {
			t.Errorf("until %d: %v, %+v", until, err, got.Verdict)
		}
	}
}

func TestAuditPeriodIsCompleteIfIdleHostSignsHowManyReportsItSent(t *testing.T) {
	h := newSignedHistory(t, 1, 2)
	h.passDays(1)
	h.report("db1", 0, readinessReport(""))
	h.report("db2", 0, releasedReadinessReport())
	now := h.Now + hour
	last := h.sequence["db1"]
	for name, c := range map[string]struct {
		host, signer statement.HostName // no signer: no tally
		tally        hoststate.ReportCount
		until        statement.Time
		isVerified   bool
	}{
		"it has sent everything":       {"db1", "db1", hoststate.ReportCount{At: now - 30, Last: last}, 0, true},
		"a broker swallowed a report":  {"db1", "db1", hoststate.ReportCount{At: now - 30, Last: last + 1}, 0, false},
		"it has a backlog":             {"db1", "db1", hoststate.ReportCount{At: now - 30, Last: last, Backlog: true}, 0, false},
		"its backlog began later":      {"db1", "db1", hoststate.ReportCount{At: now - 600, Last: last, Backlog: true}, now - 700, true},
		"a broker shows an old tally":  {"db1", "db1", hoststate.ReportCount{At: now - 600, Last: last}, 0, false},
		"its clock was far ahead":      {"db1", "db1", hoststate.ReportCount{At: now + 600, Last: last}, 0, false},
		"a broker withholds the tally": {"db1", "", hoststate.ReportCount{}, 0, false},
		"another host signed it":       {"db1", "db2", hoststate.ReportCount{At: now, Last: last}, 0, false},
		"an older release has none":    {"db2", "", hoststate.ReportCount{}, 0, true},
		"a backlog under older rules":  {"db2", "db2", hoststate.ReportCount{Backlog: true}, 0, false},
	} {
		s := h.selection(t, Selection{Question: summary.Question{Since: h.began, Until: c.until, Host: c.host}}, h.serveAll(t, h.Events))
		var state hoststate.State
		if c.signer != "" {
			state.Tally = new(must(c.tally.Sign(h.hostKeys[c.signer])))
		}
		s.statuses.of = map[statement.HostName]api.HostStateView{c.host: {Host: c.host, State: state}}
		got, err := s.Answer(t.Context(), nil)
		if err != nil || (got.Verdict.State == verdict.Verified) != c.isVerified {
			t.Errorf("%s: %v, %+v", name, err, got.Verdict)
		}
		for _, r := range got.Verdict.Reasons {
			if r.Code != HostSilent || r.Host != c.host || r.From < h.Now-1 || r.Until != now {
				t.Errorf("%s: %+v", name, r)
			}
		}
	}
}
