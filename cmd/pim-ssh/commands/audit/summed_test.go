package audit

import (
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

func TestSudoRunsOverDailyReportLimitAreShownAsCounts(t *testing.T) {
	d := brokertest.New(t, nil)
	log := d.NewLog(day(0))
	g := log.AddRequest("alice", "db-admin", "db1", "", "playbook")
	log.Open(g, "bob")
	log.Report("db1", statement.Report{What: statement.CommandRan, Grant: string(g.ID), Account: "root", Command: "/bin/id"})
	log.Report("db1", statement.Report{What: statement.ReportsSummed, Grant: string(g.ID),
		Sum: &statement.Sum{Reports: 124, Logins: 2, Runs: 40, Accounts: []statement.Account{"root"}, From: log.Now}})
	r := newLogCopy(t, d, log)
	grants, err := r.selection(summary.Question{}).Grants()
	if err != nil || len(grants) != 1 {
		t.Fatalf("%v, %v", grants, err)
	}
	a := grants[0]
	cells := grants[0].CSV()
	if want := "2 logins, 41 sudo runs, possibly more: 124 reports with 40 sudo runs were only counted, not itemised"; a.Done() != want ||
		len(a.Commands) != 1 || strings.Join(cells[len(cells)-2:], " ") != "124 40" {
		t.Errorf("%s; %v; %q", a.Done(), a.Commands, cells)
	}
	var rows strings.Builder
	if err := export(r.selection(summary.Question{Person: "alice"}), "csv", &rows); err != nil ||
		!strings.Contains(rows.String(), "counted 2 logins and 40 sudo runs as root") {
		t.Errorf("%v:\n%s", err, &rows)
	}
}
