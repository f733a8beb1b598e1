package summary

import (
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func commandAccess(g broker.Grant, reports ...statement.Report) *Access {
	a := &Access{Command: g.Command}
	a.recorded.expect(g)
	for _, r := range reports {
		r.Service = "sshd"
		r.At = 100
		a.addReport(Question{}, Event{Hosts: []statement.HostName{"db1"}}, r)
	}
	return a
}

func TestExitStatusOfSingleCommandIsUnknownIfHostSentOnlyASummary(t *testing.T) {
	a := commandAccess(broker.Grant{Command: "uptime"},
		statement.Report{What: statement.ReportsSummed, Sum: &statement.Sum{Reports: 3, Logins: 1, Runs: 1}})
	if a.SudoRuns != 0 || a.SummedRuns != 0 || a.Result() != "exit status unknown" {
		t.Errorf("got %q", a.Done())
	}
}

func TestSingleCommandGrantNeedsRecordingOnlyOfTheLoginThatRunsIt(t *testing.T) {
	g := broker.Grant{Command: "uptime", Record: policy.RecordRequired}
	login := statement.Report{What: statement.SessionOpened, Session: "s-1"}
	start := statement.Report{What: statement.CommandRan, Session: "s-1", Command: "uptime"}
	recorded := statement.Report{What: statement.SessionRecorded, Session: "s-1", Anchor: &statement.Anchor{Pieces: 1, Last: true}}
	for name, c := range map[string]struct {
		reports []statement.Report
		want    int
	}{
		"it never started":   {[]statement.Report{login}, 0},
		"it ran unrecorded":  {[]statement.Report{login, start}, 1},
		"it ran as recorded": {[]statement.Report{login, start, recorded}, 0},
	} {
		if _, got := commandAccess(g, c.reports...).recorded.count(true); got != c.want {
			t.Errorf("%s: %d incomplete recordings, want %d", name, got, c.want)
		}
	}
}

// A chat destination with "events: all" also gets the hosts' reports.
func TestSummaryOfStartedCommandOmitsTheCommandsText(t *testing.T) {
	var row Event
	row.setReport(statement.Report{What: statement.CommandRan, Service: "sshd", Account: "root", Command: "echo secret"})
	if strings.Contains(row.Sentence(), "secret") || !strings.Contains(row.CommandNote(), "secret") {
		t.Errorf("the sentence is %q, and the note %q", row.Sentence(), row.CommandNote())
	}
}

func TestExtraLoginsAndStartsOfASingleCommandAreShown(t *testing.T) {
	login := statement.Report{What: statement.SessionOpened}
	start := statement.Report{What: statement.CommandRan, Command: "uptime"}
	for want, reports := range map[string][]statement.Report{
		"one command (no start reported)":                    nil,
		"one command (no start reported), 2 logins":          {login, login},
		"one command (exit status unknown)":                  {login, start},
		"one command (exit status unknown), started 2 times": {login, start, login, start},
	} {
		if got := commandAccess(broker.Grant{Command: "uptime"}, reports...).Done(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestSudoRuleThatStartsAShellReachesEveryAccount(t *testing.T) {
	for command, want := range map[policy.Command]bool{"/usr/bin/su - postgres": true, "/usr/bin/id": false} {
		a := &Access{Kind: ByGrant}
		a.setRights(broker.Scope{Sudo: []policy.SudoRule{{As: "root", Commands: []policy.Command{command}}}})
		if a.ReachesEveryAccount() != want {
			t.Errorf("%s: want %t", command, want)
		}
	}
}
