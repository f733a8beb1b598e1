package agent

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/report"
	"pim-ssh/pam/spool"
)

const someGrant = "g-aaaaaaaaaaaaaaaaaaaaaaaaaa"

// waitingReports lists the reports in a spool as number, kind and session.
func waitingReports(t *testing.T, a *Agent) []string {
	t.Helper()
	names, err := a.Spool.List(spool.ReportDir)
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, name := range names {
		r, err := a.Reports.Read(name)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, strings.TrimSpace(fmt.Sprintf("%d %s %s", r.Sequence, r.What, r.Session)))
	}
	return all
}

func newReport(what statement.ReportWhat, n int) statement.Report {
	r := statement.Report{What: what, Grant: someGrant, Session: fmt.Sprintf("s-%d", n), Service: "sudo",
		Account: "postgres", At: brokertest.Now()}
	if what == statement.CommandRan {
		r.Command = "/usr/bin/id"
	}
	if what == statement.ResidueFound {
		r.Items = []string{"planted: /etc/x: 0644 root"}
	}
	if what == statement.SessionRefused {
		r.Session, r.Why = "", "no"
	}
	return r
}

func TestReportsOfEndsReplaceOthers(t *testing.T) {
	a := newMachine(t, brokertest.New(t, nil)).startAgent()
	a.Reports.MaxWaiting = 4
	for n, what := range []statement.ReportWhat{statement.SessionOpened, statement.SessionClosed, statement.CommandRan,
		statement.SessionRefused} {
		a.Reports.Write(newReport(what, n+1))
	}
	for range 3 {
		// no room: the first takes a number, and no more are told of
		a.Reports.Write(newReport(statement.SessionOpened, 9))
	}
	a.Reports.Write(newReport(statement.GrantEnded, 5))
	a.Reports.Write(newReport(statement.ResidueFound, 6))
	want := []string{"2 closed s-2", "6 ended s-5", "7 residue s-6"}
	if diff := cmp.Diff(want, waitingReports(t, a)); diff != "" {
		t.Error(diff)
	}
}

func TestClosedSessionsAreFoldedIntoOneReport(t *testing.T) {
	t.Parallel()
	a := newMachine(t, brokertest.New(t, nil)).startAgent()
	a.Reports.MaxWaiting = 10
	a.Reports.Write(newReport(statement.GrantEnded, 1))
	for n := range 95 {
		a.Reports.Write(newReport(statement.SessionClosed, n+2))
	}
	names, err := a.Spool.List(spool.ReportDir)
	if err != nil || len(names) > 10 {
		t.Fatalf("%d wait, %v", len(names), err)
	}
	closed, ended := 0, 0
	for _, name := range names {
		r, err := a.Reports.Read(name)
		if err != nil {
			t.Fatal(err)
		}
		switch r.What {
		case statement.SessionClosed:
			closed += report.MergedCount(r.Why)
		case statement.GrantEnded:
			ended++
		}
	}
	if closed != 95 || ended != 1 || a.Reports.Count != len(names) {
		t.Errorf("%d closed, %d ended, %d counted of %d", closed, ended, a.Reports.Count, len(names))
	}
}

// Five thousand sessions may end at one moment, when their grant does.
func TestClosedSessionsAreReportedWhenTheQueueIsFull(t *testing.T) {
	t.Parallel()
	a := newMachine(t, brokertest.New(t, nil)).startAgent()
	for n := range report.QueueSize + 5 {
		a.Reports.Put(newReport(statement.SessionOpened, n))
	}
	for n := range 50 {
		a.Reports.Put(newReport(statement.SessionClosed, n))
	}
	a.Reports.WriteQueued()
	all := waitingReports(t, a)
	if len(all) != report.QueueSize+50 {
		t.Errorf("%d wait, want %d", len(all), report.QueueSize+50)
	}
	a.Reports.Write(newReport(statement.SessionOpened, 1))
	last := waitingReports(t, a)
	if got, want := last[len(last)-1], fmt.Sprintf("%d opened s-1", report.QueueSize+50+2); got != want {
		t.Errorf("%s, want %s: a gap for what was dropped", got, want)
	}
}
