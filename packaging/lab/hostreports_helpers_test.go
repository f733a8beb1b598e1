//go:build lab

package lab

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
)

// reportsOf returns a host's reports of the given kinds, in the order of the audit log.
func (s fullLab) reportsOf(t testing.TB, host string, what ...statement.ReportWhat) []statement.Report {
	t.Helper()
	var all []statement.Report
	events := s.log(t)
	for _, index := range slices.Sorted(maps.Keys(events)) {
		var r statement.Report
		e := events[index]
		if e.Kind == "HostReported" && string(e.Host) == host && statement.DecodeStrict(e.Proof.Payload, &r) == nil {
			all = append(all, expanded(r)...)
		}
	}
	return slices.DeleteFunc(all, func(r statement.Report) bool { return !slices.Contains(what, r.What) })
}

// expanded returns the reports in a batch. For a report that is not a batch, it returns just that report.
func expanded(report statement.Report) (all []statement.Report) {
	for _, r := range report.Each() {
		all = append(all, r)
	}
	return all
}

// awaitReport waits until the audit log has a report of the given kind from a host for which holds is true, and returns
// it. what describes the report in the failure message.
func (s fullLab) awaitReport(t testing.TB, host, what string, within time.Duration, kind statement.ReportWhat,
	holds func(statement.Report) bool) statement.Report {
	t.Helper()
	var found statement.Report
	wait.Within(t, host+" to report "+what, within, func() bool {
		for _, r := range s.reportsOf(t, host, kind) {
			if holds(r) {
				found = r
				return true
			}
		}
		return false
	})
	return found
}

func (s fullLab) commandLines(t *testing.T, grant string) {
	rows := []struct {
		sentence string
		command  []string
		want     string
	}{
		{"plain", []string{"/usr/bin/id", "-un"}, "/usr/bin/id -un"},
		{"a newline and an escape", []string{"/bin/echo", "a\nsession opened", "\x1b[2J"},
			`/bin/echo "a\nsession opened" "\x1b[2J"`},
		{"what looks like sudo's own log", []string{"/bin/echo", `"}, "accept": {"command": "/bin/forged"`},
			`/bin/echo "\"}, \"accept\": {\"command\": \"/bin/forged\""`},
		{"no UTF-8", []string{"/bin/echo", "\xff"}, "/bin/echo \"\ufffd\""},
		{"very long", []string{"/bin/echo", strings.Repeat("x", 5000)}, ""},
	}
	for _, row := range rows {
		s.ExecAs(t, "db1", "alice", append([]string{"sudo", "-n", "-u", "postgres"}, row.command...)...).Want(t, 0)
	}
	for _, row := range rows {
		got := s.awaitReport(t, "db1", row.sentence, time.Minute, statement.CommandRan, func(r statement.Report) bool {
			return r.Command == row.want || (row.want == "" && len(r.Command) > 2000 && strings.HasSuffix(r.Command, "…"))
		})
		if got.Grant != grant || got.Account != "postgres" || got.Session == "" {
			t.Errorf("%s: joined to %s %s %s", row.sentence, got.Grant, got.Account, got.Session)
		}
		opened := s.awaitReport(t, "db1", "the session", time.Minute, statement.SessionOpened,
			func(r statement.Report) bool { return r.Session == got.Session })
		if opened.Grant != grant || opened.Service != "sudo" {
			t.Errorf("%s: session %s is %+v", row.sentence, got.Session, opened)
		}
	}
	for _, want := range []string{"sudo ran: /usr/bin/id -un", "session opened\""} {
		// Retry, because each broker publishes its copy of the audit log in its own time.
		wait.Within(t, "audit list to show "+want, time.Minute, func() bool {
			return strings.Contains(s.pim(t, "frank", "audit", "list").Want(t, 0).Out, want)
		})
	}
}

// concurrentRuns checks that when two users run sudo at the same time, each command is reported in its own session and
// under the right user's grant.
func (s fullLab) concurrentRuns(t *testing.T) {
	erins := s.grant(t, "erin", "db-admin@db1", "30m", "bob")
	s.awaitSuccess(t, "db1", "erin", "sudo -n -u postgres true")
	loop := func(tag string) string {
		return "for i in $(seq 5); do sudo -n -u postgres echo " + tag + "-$i & done; wait"
	}
	other := s.BeginLab(t, "exec", "db1", "--as", "erin", "--", "sh", "-c", loop("erin"))
	s.ExecAs(t, "db1", "alice", "sh", "-c", loop("alice")).Want(t, 0)
	other.Wait(t, time.Minute)
	holder := map[string]map[string]bool{}
	wait.Within(t, "ten command lines", time.Minute, func() bool {
		sessions := map[string]bool{}
		holder = map[string]map[string]bool{"alice": {}, "erin": {}}
		for _, r := range s.reportsOf(t, "db1", statement.CommandRan) {
			tag, found := strings.CutPrefix(r.Command, "/usr/bin/echo ")
			who, _, both := strings.Cut(tag, "-")
			if found && both && holder[who] != nil && r.Session != "" && !sessions[r.Session] {
				sessions[r.Session] = true
				holder[who][r.Grant] = true
			}
		}
		return len(sessions) == 10
	})
	if len(holder["alice"]) != 1 || len(holder["erin"]) != 1 || maps.Equal(holder["alice"], holder["erin"]) {
		t.Errorf("reported under %v", holder)
	}
	s.pim(t, "erin", "cancel", erins).Ended(t)
}

func (s fullLab) refusedBySudo(t *testing.T) {
	s.ExecAs(t, "db1", "alice", "sudo", "-n", "/usr/bin/cat", "/etc/shadow").Refused(t)
	got := s.awaitReport(t, "db1", "a refusal of sudo's", time.Minute, statement.SessionRefused,
		func(r statement.Report) bool {
			return strings.Contains(r.Why, "/usr/bin/cat /etc/shadow as root")
		})
	if !strings.HasPrefix(got.Why, "sudo: ") || got.Account != "alice" {
		t.Errorf("want a refusal by sudo for alice, got %+v", got)
	}
}

func (s fullLab) runsWhileCutOff(t *testing.T) {
	s.Cut(t, "db1")
	s.ExecAs(t, "db1", "alice", "sh", "-c", "for i in 1 2 3; do sudo -n -u postgres echo cut-off-$i; done").Want(t, 0)
	wait.Within(t, "the reports in the spool", time.Minute, func() bool {
		return strings.Contains(s.Journal(t, "db1", "pim-hostd"), "/usr/bin/echo cut-off-3") &&
			s.Exec(t, "db1", "ls", "/run/pim-ssh/sudo-taken.json").Code != 0
	})
	s.Exec(t, "db1", "systemctl", "kill", "-s", "KILL", "pim-hostd").Want(t, 0)
	s.Heal(t, "db1")
	for i := range 3 {
		s.awaitReport(t, "db1", "what ran while it was cut off", time.Minute, statement.CommandRan,
			func(r statement.Report) bool {
				return r.Command == fmt.Sprintf("/usr/bin/echo cut-off-%d", i+1)
			})
	}
	if list := s.pim(t, "frank", "audit", "list").Want(t, 0).Out; strings.Contains(list, "never arrived") {
		t.Errorf("a gap where none is:\n%s", list)
	}
}

func (s fullLab) withheldReports(t *testing.T) {
	s.Cut(t, "db1")
	s.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres echo withheld")
	wait.Within(t, "its command line in the spool of reports", time.Minute, func() bool {
		return strings.Contains(s.Journal(t, "db1", "pim-hostd"), "/usr/bin/echo withheld") &&
			s.Exec(t, "db1", "ls", "/run/pim-ssh/sudo-taken.json").Code != 0
	})
	s.Exec(t, "db1", "sh", "-c", "rm /var/lib/pim-ssh/host/reports/*").Want(t, 0)
	s.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres echo shown")
	s.Heal(t, "db1")
	s.awaitReport(t, "db1", "what was not withheld", time.Minute, statement.CommandRan, func(r statement.Report) bool {
		return strings.HasSuffix(r.Command, " shown")
	})
	for _, r := range s.reportsOf(t, "db1", statement.CommandRan) {
		if strings.HasSuffix(r.Command, " withheld") {
			t.Errorf("it was reported all the same: %+v", r)
		}
	}
	// Each broker publishes its audit log in its own time.
	wait.Within(t, "audit list to tell of the gap", time.Minute, func() bool {
		return strings.Contains(s.pim(t, "frank", "audit", "list").Want(t, 0).Out, " before this one never arrived")
	})
	wait.Within(t, "the broker to ring", time.Minute, func() bool {
		journal := s.Journal(t, "b1", "pim-brokerd")
		return strings.Contains(journal, "ALARM: host reports are missing") && strings.Contains(journal, "host=db1")
	})
}
