package alert

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func TestStandingPrivilegeAlertListsMostDangerousFirst(t *testing.T) {
	const rule = "sudo rule: mallory: (ALL) ALL, in /etc/sudoers"
	r := newTestLog(t, nil)
	r.report(statement.HostPrivileges, "")
	r.report(statement.HostPrivileges, "", append(slices.Repeat([]string{"capability: /opt/sh: x"}, 6), rule)...)
	if found := r.alerts(policy.StandingPrivilege); len(found) != 1 || !strings.Contains(found[0].Text, "new: "+rule) {
		t.Errorf("%+v", found)
	}
}

func TestAlertAboutChangesLeftBehindBlamesOnlyPossibleAuthors(t *testing.T) {
	const rule = "planted: /etc/sudoers.d/zz: sudo rules, mode 0440"
	const shown = "added: /etc/sudoers.d/zz: sudo rules, mode 0440"
	programs := slices.Repeat([]string{"changed: /bin/ls: program, mode 0755"}, 10)
	for _, c := range []struct {
		items   []string
		accuses bool
		text    string
	}{
		{append(programs, rule), true, "left behind on db1 after a grant: " + shown},
		{[]string{rule, "beside: g-b: open in the same time"}, true, "cannot tell which: " + shown + "; also in use: g-b"},
		{[]string{"not by this grant: nothing ran", rule}, false, "change was made on db1 during a grant, but not by that grant's sessions: " + shown},
		{[]string{"unknown: surface: no memory"}, true, "db1 could not complete its check for changes left behind after a grant: unknown"},
	} {
		r := newTestLog(t, changeRole("db-admin", func(role *policy.Role) {
			role.OnAlert = map[policy.AlertRule]policy.AlertAction{policy.Residue: policy.DemandReview}
		}))
		g := r.request(office)
		r.Open(g, "bob")
		r.Report("db1", statement.Report{What: statement.ResidueFound, Grant: string(g.ID), Items: c.items})
		found := r.alerts(policy.Residue)
		if len(found) != 1 || found[0].Involves("alice") != c.accuses || (len(r.detector.Due) > 0) != c.accuses ||
			!strings.Contains(found[0].Text, c.text) {
			t.Errorf("want %q: %+v, due %v", c.text, found, r.detector.Due)
		}
	}
}

func expectsChanges(doc *policy.Document) {
	doc.V = policyVersion
	changeRole("root", func(role *policy.Role) { role.ExpectChanges = true })(doc)
}

// playbook is the list of changes that a host reports after an ordinary Ansible run.
var playbook = []string{
	"planted: /etc/systemd/system/app.service: unit, mode 0644",
	"changed: /etc/logrotate.d/app: root's hook, mode 0644",
	"removed: /etc/cron.d/old: cron, mode 0644",
	"planted: package nginx: package, version 1.26, with program, unit",
	"planted: /etc/passwd:app: account, uid 998, gid 998, home /srv/app, shell /usr/sbin/nologin",
	"planted: /etc/shadow:app: password, none",
	"planted: /etc/group:app: group, gid 998, members ",
	"planted: /etc/gshadow:app: group password",
}

const secondRoot = "planted: /etc/passwd:toor: account, uid 0, gid 0, home /root, shell /bin/sh"

func (r *testLog) openOnDB1(person statement.Person, role statement.RoleName) string {
	g := r.AddRequest(person, role, "db1", office, "work")
	r.Open(g, "bob")
	return string(g.ID)
}

func (r *testLog) reportPlaybookAnd(grant string, items ...string) {
	r.Report("db1", statement.Report{What: statement.ResidueFound, Grant: grant, Items: slices.Concat(playbook, items)})
}

func concurrentGrantItem(grant string) string { return "beside: " + grant + ": open in the same time" }

func TestChangesThatOneRoleExpectsRaiseNoAlertForConcurrentGrants(t *testing.T) {
	r := newTestLog(t, expectsChanges)
	ansible := r.openOnDB1("alice", "root")
	used := r.openOnDB1("erin", "db-admin")
	r.reportPlaybookAnd(ansible, concurrentGrantItem(used))
	r.reportPlaybookAnd(used, concurrentGrantItem(ansible))
	r.reportPlaybookAnd(r.openOnDB1("frank", "db-admin"), "not by this grant: nothing ran", concurrentGrantItem(ansible))
	r.wantAlerts(t, policy.Residue, 0)

	r.reportPlaybookAnd(used)
	r.reportPlaybookAnd(ansible, "not by this grant: nothing ran")
	r.wantAlerts(t, policy.Residue, 2)
}

func TestDangerousChangesRaiseAlertEvenIfRoleExpectsChanges(t *testing.T) {
	shown := strings.NewReplacer("planted", "added", "root's hook", "pim-ssh's configuration")
	for _, item := range []string{
		secondRoot,
		"planted: /etc/sudoers.d/zz: sudo rules, mode 0440",
		"changed: /root/.ssh/authorized_keys: keys, mode 0600",
		"planted: /tmp/sh: setuid, mode 4755",
		"changed: /etc/group:sudo: group, gid 27, members mallory",
		"changed: /etc/shadow:root: password, set",
		"removed: /etc/pam.d/sshd: PAM, mode 0644",
		"changed: /etc/pim-ssh/host.yaml: root's hook, mode 0644",
		"planted: package x: package, version 1, with PAM, unit",
		"changed: /etc/default/ssh: kernel, mode 0644",
		"planted: process 7: sleep, uid 0",
		"planted: /x: a kind of a later release",
		"unknown: surface: it could not be read",
		statement.Residue{More: 7}.Items()[0],
	} {
		r := newTestLog(t, expectsChanges)
		r.reportPlaybookAnd(r.openOnDB1("alice", "root"), item)
		found := r.alerts(policy.Residue)
		if len(found) != 1 || found[0].Person != "alice" {
			t.Errorf("%s: %+v", item, found)
		} else if strings.Contains(item, ": ") && !strings.HasSuffix(found[0].Text, "a grant: "+shown.Replace(item)) {
			t.Errorf("want only %q in %q", item, found[0].Text)
		}
	}
}

func TestAChangeThatSeveralUsersMayHaveMadeNamesNoUser(t *testing.T) {
	for name, c := range map[string]struct {
		rules        int
		other, named statement.Person
		action       policy.AlertAction
	}{
		"two users":                     {8, "alice", "", ""},
		"two grants of one user":        {8, "erin", "erin", ""},
		"a role that acts on the alert": {8, "alice", "erin", policy.DemandReview},
		"rules 7":                       {7, "alice", "erin", ""},
	} {
		r := newTestLog(t, changeRole("db-admin", func(role *policy.Role) {
			if c.action != "" {
				role.OnAlert = map[policy.AlertRule]policy.AlertAction{policy.Residue: c.action}
			}
		}))
		r.Add(&event.RulesRaised{Rules: c.rules})
		r.reportPlaybookAnd(r.openOnDB1("erin", "db-admin"), secondRoot, concurrentGrantItem(r.openOnDB1(c.other, "root")))
		if found := r.alerts(policy.Residue); len(found) != 1 || found[0].Person != c.named || !found[0].Involves("erin") {
			t.Errorf("%s: %+v", name, found)
		}
	}
}

func TestChangesRaiseAlertForStrictRoleEvenIfConcurrentGrantExpectsThem(t *testing.T) {
	r := newTestLog(t, func(doc *policy.Document) {
		expectsChanges(doc)
		strict := doc.Roles["db-admin"]
		strict.OnAlert = map[policy.AlertRule]policy.AlertAction{policy.Residue: policy.DemandReview}
		doc.Roles["db-admin"] = strict
	})
	ansible := r.openOnDB1("alice", "root")
	r.reportPlaybookAnd(r.openOnDB1("erin", "db-admin"), concurrentGrantItem(ansible))
	r.wantAlerts(t, policy.Residue, 1)
}
