package summary

import (
	"testing"

	"pim-ssh/broker/statement"
)

// sudo 1.9.13 logs these reasons after PAM has refused.
func TestSudoRunRefusedByBothAgentAndSudoCountsOnce(t *testing.T) {
	type refusal struct {
		host statement.HostName
		at   statement.Time
		why  string
	}
	const notAllowed = "sudo: command not allowed: /usr/bin/id as root"
	byAgent := refusal{"db1", 100, "this host is offline"}
	for name, c := range map[string]struct {
		refusals []refusal
		want     int
	}{
		"in the account phase": {[]refusal{byAgent, {"db1", 99, notAllowed}}, 1},
		"in the session phase": {[]refusal{byAgent, {"db1", 100, "sudo: pam_open_session: Permission denied: /usr/bin/id as root"}}, 1},
		"two commands":         {[]refusal{byAgent, {"db1", 100, notAllowed}, {"db1", 100, notAllowed}}, 2},
		"later":                {[]refusal{byAgent, {"db1", 110, notAllowed}}, 2},
		"on another host":      {[]refusal{byAgent, {"db2", 100, notAllowed}}, 2},
	} {
		var a Access
		for _, r := range c.refusals {
			report := statement.Report{What: statement.SessionRefused, Service: "sudo", At: r.at, Why: r.why}
			a.addReport(Question{}, Event{Hosts: []statement.HostName{r.host}}, report)
		}
		if a.Refusals != c.want {
			t.Errorf("%s: %d refusals, want %d", name, a.Refusals, c.want)
		}
	}
}
