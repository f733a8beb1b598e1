package alert

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestStandingPrivilegeAlertBeginsWithTheWorst(t *testing.T) {
	const rule = "sudo rule: mallory: (ALL) ALL, in /etc/sudoers"
	r := newRecord(t, nil)
	r.report(statement.HostPrivileges, "")
	r.report(statement.HostPrivileges, "", append(slices.Repeat([]string{"capability: /opt/sh: x"}, 6), rule)...)
	if found := r.alerts(policy.StandingPrivilege); len(found) != 1 || !strings.Contains(found[0].Text, "new: "+rule) {
		t.Errorf("%+v", found)
	}
}

func TestResidueAlertAccusesOnlyWhoMayHaveDoneIt(t *testing.T) {
	const rule = "planted: /etc/sudoers.d/zz: sudo rules, mode 0440"
	programs := slices.Repeat([]string{"changed: /bin/ls: program, mode 0755"}, 10)
	for _, c := range []struct {
		items   []string
		accuses bool
		text    string
	}{
		{append(programs, rule), true, "left behind on db1 after a grant: " + rule},
		{[]string{rule, "beside: g-b: open in the same time"}, true, "cannot tell which: " + rule + "; also in use: g-b"},
		{[]string{"not by this grant: nothing ran", rule}, false, "change was made on db1 during a grant, but not by that grant's sessions: " + rule},
		{[]string{"unknown: surface: no memory"}, true, "db1 could not complete its check for changes left behind after a grant: unknown"},
	} {
		r := newRecord(t, changeRole("db-admin", func(role *policy.Role) {
			role.OnAlert = map[policy.AlertRule]policy.AlertAction{policy.Residue: policy.DemandReview}
		}))
		g := r.ask(office)
		r.Open(g, "bob")
		r.Report("db1", statement.Report{What: statement.ResidueFound, Grant: string(g.ID), Items: c.items})
		found := r.alerts(policy.Residue)
		if len(found) != 1 || found[0].Involves("alice") != c.accuses || (len(r.detector.Due) > 0) != c.accuses ||
			!strings.Contains(found[0].Text, c.text) {
			t.Errorf("want %q: %+v, due %v", c.text, found, r.detector.Due)
		}
	}
}
