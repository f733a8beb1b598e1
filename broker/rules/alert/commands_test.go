package alert

import (
	"encoding/json/v2"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// runCommands opens n grants for alice, ten seconds apart, each for a single command.
func (r *testLog) runCommands(n int) {
	for range n {
		g := r.AddCommandRequest("alice", "db-admin", "db1", office, statement.Command{Account: "postgres", Text: "uptime"})
		r.Now += 10
		r.Open(g, "bob")
	}
}

func TestSecondStartOfACommandRaisesAnAlert(t *testing.T) {
	r := newTestLog(t, nil)
	r.Events[0].(*event.PolicyAdopted).Rules = event.Rules
	g := r.AddCommandRequest("alice", "db-admin", "db1", office, statement.Command{Account: "postgres", Text: "uptime"})
	r.Open(g, "bob")
	for want := range 2 {
		r.Report("db1", statement.Report{What: statement.CommandRan, Service: "sshd", Grant: string(g.ID), Account: "postgres", Command: "uptime"})
		if got := r.alerts(policy.RecordContradicted); len(got) != want {
			t.Errorf("after %d starts: %+v", want+1, got)
		}
	}
}

func TestAlertsCountSingleCommandAndShellGrantsSeparately(t *testing.T) {
	r := newTestLog(t, nil)
	r.runCommands(9)
	r.activate(9, "bob")
	if got := r.alerts(policy.ManyActivations); len(got) != 0 {
		t.Fatalf("nine of each raised %v", got)
	}
	r.runCommands(50)
	if got := r.alerts(policy.ManyActivations); len(got) != 1 || !strings.Contains(got[0].Text, "10 single commands with db-admin") {
		t.Fatalf("many commands raised %v", got)
	}

	r.Now += day
	r.runCommands(100)
	r.activate(28, "bob")
	if got := r.alerts(policy.ManyActivations); len(got) != 2 || !strings.Contains(got[1].Text, "28 activations of db-admin") {
		t.Errorf("many shells on the next day raised %v", got)
	}
	if got := r.detector.Eligibilities("db-admin", r.Now); got[0].Person != "alice" || got[0].Grants != 196 {
		t.Errorf("an access review must count both: %+v", got)
	}
}

func TestFirstShellCountsAsFirstUseOfRoleEvenAfterSingleCommands(t *testing.T) {
	r := newTestLog(t, nil)
	r.runCommands(3)
	shell := r.request(office).Stem.Request()
	r.alerts(policy.FirstUse)
	firsts := 0
	for _, request := range r.detector.Requests {
		if request.First {
			firsts++
		}
	}
	if !r.detector.Requests[shell].First || firsts != 2 {
		t.Errorf("%d requests are first uses; want the first command and the shell", firsts)
	}
}

func TestNightlyCommandsDoNotSuppressUnusualHourAlertForShell(t *testing.T) {
	r := newTestLog(t, nil)
	r.activate(10, "bob")
	r.Now += 17 * hour
	r.runCommands(20)
	if got := r.alerts(policy.UnusualHour); len(got) != 1 {
		t.Fatalf("only the first command at night is unusual, but got %v", got)
	}
	r.activate(1, "bob")
	if got := r.alerts(policy.UnusualHour); len(got) != 2 {
		t.Errorf("the shell at night raised nothing: %v", got)
	}
}

func TestFirstShellRaisesAlertIfOutsideUsersUsualHoursForCommands(t *testing.T) {
	r := newTestLog(t, nil)
	r.runCommands(10)
	r.Now += 17 * hour
	r.activate(1, "bob")
	if got := r.alerts(policy.UnusualHour); len(got) != 1 {
		t.Errorf("got %v", got)
	}
}

func TestDailyCountsSavedByEarlierReleasesAreStillRead(t *testing.T) {
	var saved use
	if err := json.Unmarshal([]byte(`{"OnLastDay":2,"BusiestDay":7}`), &saved); err != nil || saved.perDay != (perDay{2, 7}) {
		t.Errorf("got %+v, %v", saved, err)
	}
}
