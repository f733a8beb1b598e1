package reader

import (
	"fmt"
	"slices"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// reportDated logs a report that db1 signed while its clock wrongly showed the time at.
func (h *signedHistory) reportDated(at statement.Time, r statement.Report) {
	now := h.Now
	h.Now = at
	signed := h.signReport("db1", 0, r)
	h.Now = now + 1
	h.Add(&event.HostReported{Host: "db1", Proof: signed})
}

// wantAnswer checks the number of rows and the reasons of an answer, with and without the brokers' indexes.
func (h *signedHistory) wantAnswer(t *testing.T, q summary.Question, rows int, reasons string) {
	t.Helper()
	for _, noIndex := range []bool{false, true} {
		got, err := h.answer(t, Selection{Question: q, NoIndex: noIndex}, h.serveAll(t, h.Events))
		if err != nil || len(got.Grants) != rows || reasonsOf(got.Verdict) != reasons {
			t.Errorf("%+v, no index %t: got %d rows, %q and error %v; want %d rows and %q", q, noIndex, len(got.Grants),
				reasonsOf(got.Verdict), err, rows, reasons)
		}
	}
}

func TestSessionDatedByWrongClockIsListedAtTheTimeItWasLogged(t *testing.T) {
	for name, c := range map[string]struct {
		wrongBy statement.Time
		skew    statement.Seconds // that the host has reported
		rows    int
		before  string // the reasons for the minutes before the session was logged
	}{
		"the clock is right":                 {rows: 1},
		"it only waited for a connection":    {wrongBy: -hour},
		"the host knows that it is behind":   {wrongBy: -hour, skew: -hour, rows: 1, before: "clock-wrong db1"},
		"it is dated before earlier reports": {wrongBy: -3 * hour, rows: 1, before: "clock-wrong db1"},
		"it is dated before the enrolment":   {wrongBy: -365 * 24 * hour, rows: 1, before: "clock-wrong db1"},
		"it is dated after it was logged":    {wrongBy: 3 * hour, rows: 1},
	} {
		t.Run(name, func(t *testing.T) {
			h := newSignedHistory(t, 1, 1)
			custodians := h.Custodians(hour)
			h.AdoptPolicy(h.SignPolicy(h.NextPolicy(func(doc *policy.Document) { doc.Breakglass = custodians }), "dave"))
			h.passDays(1)
			ready := readinessReport("")
			ready.Skew = c.skew
			h.report("db1", 0, ready)

			h.Now += 2 * hour
			logged := h.Now
			left := statement.Report{What: statement.HostLeft, Session: "e-1", Service: "sshd", Account: policy.BreakglassAccount}
			entered := left
			entered.What = statement.HostEntered
			for _, name := range []policy.CustodianName{"c1", "c2"} {
				entered.Items = append(entered.Items, fmt.Sprint(statement.ItemCustodian, name, ": ", custodians.Custodians[name].Fingerprint()))
			}
			h.reportDated(h.Now+c.wrongBy, entered)
			h.reportDated(h.Now+c.wrongBy, left)
			h.passDays(1)

			h.wantAnswer(t, summary.Question{Since: logged, Until: logged + 60}, c.rows, "")
			h.wantAnswer(t, summary.Question{Since: logged, Person: "c2", Host: "db1"}, c.rows, "")
			h.wantAnswer(t, summary.Question{Since: logged - 600, Until: logged}, 0, c.before)
			h.wantAnswer(t, summary.Question{Since: logged + 4*hour}, 0, "")
		})
	}
}

func TestFutureDatedHostReportDoesNotMakeAuditPeriodComplete(t *testing.T) {
	h := newSignedHistory(t, 1, 1)
	h.passDays(1)
	q := summary.Question{Since: h.Now + 60, Until: h.Now + 600}
	daily := statement.Report{What: statement.HostPrivileges, Service: "pim-hostd"}
	h.reportDated(h.Now+hour, daily)
	h.Now += 2 * hour
	h.report("db1", 2, daily)
	h.wantAnswer(t, q, 0, "reports-missing db1")
}

func TestAuditGapFromRestoreLastsUntilHostLearnsOfRestore(t *testing.T) {
	h := newSignedHistory(t, 1, 2)
	h.passDays(1)
	backup := len(h.Events)
	lost := h.open("alice", "db1")
	h.Events = h.Events[:backup]
	h.Now += 600
	restored := h.Now
	h.Add(&event.EpochBegun{Epoch: 1, Rules: event.Rules, Person: "dave"})

	h.Now += 1200
	r := statement.Report{What: statement.SessionOpened, Grant: string(lost.ID), Session: "s-1", Service: "sshd", Account: "postgres"}
	h.reportDated(restored+100, r)
	r.What = statement.SessionClosed
	h.reportDated(restored+900, r)
	heard := h.Now
	h.passDays(1)

	h.wantAnswer(t, summary.Question{Since: restored + 60, Until: restored + 200}, 0, "restored db1")
	h.wantAnswer(t, summary.Question{Since: restored + 300, Until: restored + 400, Person: "alice"}, 0, "restored db1")
	h.wantAnswer(t, summary.Question{Since: restored + 60, Until: restored + 200, Host: "db2"}, 0, "")
	h.wantAnswer(t, summary.Question{Since: heard + 1}, 0, "")
}

func TestAuditQueryReportsWhenHostWasNotEnforcing(t *testing.T) {
	h := newSignedHistory(t, 1, 2)
	enrolled := h.began - hour
	reportMode := func(mode statement.Mode) statement.Time {
		r := readinessReport("")
		r.Mode = mode
		h.report("db1", 0, r)
		return h.Now
	}
	h.Now = enrolled
	reportMode(statement.Observing)
	reportMode(statement.Enforcing)
	h.passDays(1)
	purged := reportMode(statement.Observing)
	h.passDays(9, "db1")
	back := reportMode(statement.Enforcing)
	h.passDays(1)

	for q, want := range map[summary.Question][]Unenforced{
		{}:                                    {{"db1", purged, back, true}},
		{Since: back - hour, Until: back - 1}: {{"db1", back - hour, back - 1, true}},
		{Since: back}:                         nil,
		{Host: "db2"}:                         nil,
		{Host: "db2", Since: enrolled - 60}:   {{"db2", enrolled - 60, enrolled, false}},
	} {
		got, err := h.answer(t, Selection{Question: q}, h.serveAll(t, h.Events))
		if err != nil || !slices.Equal(got.Unenforced, want) || reasonsOf(got.Verdict) != "" {
			t.Errorf("%+v: got %v, %+v and error %v; want %v and verified", q, got.Unenforced, got.Verdict, err, want)
		}
	}
}

func TestSettingTheClockBackDuringASessionDoesNotHideIt(t *testing.T) {
	h := newSignedHistory(t, 1, 1)
	h.passDays(1)
	left := statement.Report{What: statement.HostLeft, Session: "e-1", Service: "login", Account: "root"}
	entered := left
	entered.What = statement.HostEntered
	entered.Items = []string{statement.ItemTTY + "tty1"}
	h.report("db1", 0, entered)
	during := summary.Question{Since: h.Now + 10, Until: h.Now + 20}
	h.Now += 30
	h.reportDated(h.Now-100, left)
	h.passDays(1)
	h.wantAnswer(t, during, 1, "")
}
