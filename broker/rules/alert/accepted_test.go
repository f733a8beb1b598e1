package alert

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestAcceptingAFindingRaisesNoAlertIfHostAlreadyReportedIt(t *testing.T) {
	const (
		agent    = "cloud agent: ssm: runs commands as root"
		finding  = "other_sshd: /usr/sbin/dropbear: another ssh server runs; try: stop it"
		accepted = "accepted: other_sshd: another ssh server runs, at /usr/sbin/dropbear"
	)
	for name, c := range map[string]struct {
		privileges, findings []string
		after                statement.Time
		line                 string
		alerts               int
	}{
		"a known agent":             {[]string{agent}, nil, hour, "accepted " + agent, 0},
		"a new agent":               {nil, nil, hour, "accepted " + agent, 1},
		"a known finding":           {nil, []string{finding}, day, accepted, 0},
		"a finding fixed long ago":  {nil, []string{finding}, 3 * day, accepted, 1},
		"a new finding":             {nil, nil, hour, accepted, 1},
		"a finding elsewhere":       {nil, []string{finding}, hour, accepted + "2", 1},
		"when enforcement begins":   {nil, nil, 60, accepted, 0},
		"a sudo rule at that point": {nil, nil, 60, "sudo rule: bob: (ALL) ALL, in /etc/sudoers", 1},
	} {
		for rules, want := range map[int]int{9: 1, 10: c.alerts} {
			r := newTestLog(t, nil).underRules(rules)
			r.report(statement.HostPrivileges, "", c.privileges...)
			r.reportReady("db1", c.findings...)
			r.Now += c.after
			r.reportReady("db1")
			r.report(statement.HostPrivileges, "", c.line+"; since 2026-11-16")
			if got := r.alerts(policy.StandingPrivilege); len(got) != want {
				t.Errorf("%s under rules %d: got %+v, want %d", name, rules, got, want)
			}
		}
	}
}
