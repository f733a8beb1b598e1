//go:build lab && slow

package lab

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

func TestManySudoRunsAreEachAuditedAndDoNotDelayGrantEnd(t *testing.T) {
	parallel(t)
	s := fullLab{labtest.Up(t, "--hosts", "1")}
	t.Run("an end overtakes them", s.endAheadOfRuns)
	grant := s.grantSudo(t)
	t.Run("each is on record once", func(t *testing.T) { s.playbookReachesAuditLog(t, grant) })
	t.Run("past the daily budget", func(t *testing.T) { s.runsPastTheBudget(t, grant) })
	if list := s.pim(t, "frank", "audit", "list").Want(t, 0).Out; strings.Contains(list, "never arrived") {
		t.Error("the record has a gap")
	}
	s.pim(t, "frank", "audit", "verify").Want(t, 0)
}

// endAheadOfRuns lets a grant expire on a disconnected host, with so many sudo reports queued that the host reports the
// end first. It checks that all the runs still reach the audit log.
func (s fullLab) endAheadOfRuns(t *testing.T) {
	grant := s.grant(t, "alice", "db-admin@db1", "1m", "bob")
	s.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres true")
	s.Cut(t, "db1")
	waiting := func() string { return s.Exec(t, "db1", "ls", hostAgentDir+"/reports").Want(t, 0).Out }
	runs := 0
	wait.Within(t, "enough waiting reports", time.Minute, func() bool {
		runs++
		s.ExecAs(t, "db1", "alice", "sudo", "-n", "-u", "postgres", "true", fmt.Sprint("cut-", runs)).Want(t, 0)
		return strings.Count(waiting(), ".json") >= 15
	})
	wait.Within(t, "the end in the spool", 2*time.Minute, func() bool { return strings.Contains(waiting(), "-end") })
	s.Heal(t, "db1")
	s.awaitReport(t, "db1", "the second end", 2*time.Minute, statement.GrantEnded, statement.Report.IsCaughtUp)

	reports := s.reportsOf(t, "db1", statement.CommandRan, statement.GrantEnded)
	ahead := slices.IndexFunc(reports, statement.Report.IsEndAhead)
	if ahead < 0 || reports[ahead+1].What != statement.CommandRan || !reports[len(reports)-1].IsCaughtUp() {
		t.Errorf("want the end, runs and the second end, in that order: %+v", reports)
	}
	if rows := s.exportedRuns(t, "cut"); len(rows) != runs {
		t.Errorf("%d of %d runs are on record", len(rows), runs)
	}
	var said string
	folders := 0
	if !wait.Poll(time.Minute, func() bool { // a broker signs its checkpoint a moment after it logs the second end
		folders++
		said = s.pim(t, "frank", "audit", "evidence", grant, "--out", fmt.Sprint("cut-off-", folders)).Answered(t).Err
		return !strings.Contains(said, "may arrive")
	}) {
		t.Errorf("evidence still warns:\n%s", said)
	}
}

func (s fullLab) playbookReachesAuditLog(t *testing.T, grant string) {
	s.runMany(t, "run", playbookRuns)
	last := time.Now()
	var rows map[string]int
	wait.Within(t, "all runs on record", 10*time.Minute, func() bool {
		rows = s.exportedRuns(t, "run")
		return len(rows) == playbookRuns
	})
	t.Logf("all were on record %v after the last", time.Since(last))
	for n := 1; n <= playbookRuns; n++ {
		if command := fmt.Sprint("/usr/bin/true run-", n); rows[command] != 1 {
			t.Errorf("%d rows have %s", rows[command], command)
		}
	}
	sessions := map[string]bool{"": true}
	for _, r := range s.reportsOf(t, "db1", statement.CommandRan) {
		if !strings.Contains(r.Command, " run-") {
			continue
		}
		if sessions[r.Session] || r.Grant != grant || r.Why != "" {
			t.Errorf("it has no session of its own under %s: %+v", grant, r)
		}
		sessions[r.Session] = true
	}
}

// runsPastTheBudget lowers the host's daily budget for reports, and checks that further sudo runs are only counted. It
// repeats the runs until a summary appears, because a new day may reset the budget.
func (s fullLab) runsPastTheBudget(t *testing.T, grant string) {
	s.revise(t, "host: 100MB", "host: 100kB")
	wait.Within(t, "a sum of runs", 5*time.Minute, func() bool {
		s.runMany(t, "more", 20)
		return strings.Contains(s.pim(t, "alice", "show", grant).Want(t, 0).Out, " summary ")
	})
	s.runMany(t, "hidden", 1)
	wait.Within(t, "the run in the journal", time.Minute, func() bool {
		return strings.Contains(s.Journal(t, "db1", "pim-hostd"), "/usr/bin/true hidden-1")
	})
	s.pim(t, "dave", "revoke", grant).Ended(t)
	s.awaitReport(t, "db1", "the end", time.Minute, statement.GrantEnded, func(r statement.Report) bool { return r.Grant == grant })
	if alerts := s.pim(t, "dave", "alerts", "-o", "json").Want(t, 0).Out; !strings.Contains(alerts, `"rule":"daily_budget"`) {
		t.Errorf("operators are not told:\n%s", alerts)
	}
	wait.Within(t, "audit grants to say so", time.Minute, func() bool {
		return strings.Contains(s.pim(t, "frank", "audit", "grants").Answered(t).Out, "only counted, not itemised")
	})
}
