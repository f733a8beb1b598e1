package alert

import (
	"encoding/json/v2"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// propose logs a policy revision that must wait for its delay. It returns the event that the caller adds to make the
// revision take effect.
func (r *testLog) propose(edit func(*policy.Document)) event.Event {
	proof := r.deployment.SignPolicy(r.deployment.NextPolicy(edit), "dave")
	r.Add(&event.PolicyAnnounced{Revision: 2, Proof: proof, Stewards: []statement.Person{"dave"}})
	return &event.PolicyAdopted{Revision: 2, Proof: proof}
}

func TestOneCauseLeavesOneOpenAlert(t *testing.T) {
	for name, c := range map[string]struct {
		rule           policy.AlertRule
		under8, under9 int
		step           func(*testLog)
	}{
		"a joiner who waits":    {policy.PolicyChange, 1, 1, func(r *testLog) { r.propose(addZoe) }},
		"a joiner who waited":   {policy.PolicyChange, 1, 0, func(r *testLog) { r.Add(r.propose(addZoe)) }},
		"a new key that waited": {policy.PolicyChange, 2, 1, func(r *testLog) { r.Add(r.propose(addsKey("dave"))) }},
		"another revision than the one that waited": {policy.PolicyChange, 2, 2, func(r *testLog) {
			r.propose(addZoe)
			r.revise(addsKey("dave"))
		}},
		"a broker is removed, and then leaves the policy": {policy.ClusterChange, 1, 0, func(r *testLog) {
			r.revise(addsBroker("b2"))
			r.Add(&event.BrokerRemoved{Broker: "b2"})
			r.revise(func(doc *policy.Document) { delete(doc.Brokers, "b2") })
		}},
		"a new broker gets another disk": {policy.ClusterChange, 3, 2, func(r *testLog) {
			r.revise(addsBroker("b2"))
			r.Add(&event.BrokerAdded{Broker: "b2"}, &event.BrokerRemoved{Broker: "b2"}, &event.BrokerAdded{Broker: "b2"})
		}},
		"two blocks of one user, and one of another": {policy.KeyBlock, 3, 2, func(r *testLog) {
			r.block("erin")
			r.block("erin")
			r.block("alice")
		}},
		"a block after an unblock": {policy.KeyBlock, 3, 3, func(r *testLog) {
			r.block("erin")
			r.Add(&event.KeysUnblocked{Person: "dave", Of: "erin"})
			r.block("erin")
		}},
		"a configured severity": {policy.KeyBlock, 2, 2, func(r *testLog) {
			r.revise(setting(policy.KeyBlock, policy.Warning, 0))
			r.block("erin")
			r.block("erin")
			r.revise(leaves("erin"))
		}},
		"a leaver keeps trying": {policy.KeyBlock, 4, 1, func(r *testLog) {
			r.block("erin")
			for range 3 {
				r.Add(&event.StatementRefused{Person: "erin", Why: broker.Reason{Code: "key-blocked"}})
			}
			r.revise(leaves("erin"))
		}},
		"reminders of two reviews": {policy.ReviewOverdue, 6, 2, func(r *testLog) {
			r.session("db1", statement.HostEntered, "e-1")
			r.session("db1", statement.HostEntered, "e-2")
			r.Now += 3 * day
		}},
		"a late review": {policy.ReviewOverdue, 3, 0, func(r *testLog) {
			r.session("db1", statement.HostEntered, "e-1")
			r.Now += 3 * day
			r.Add(&event.EntryReviewed{Host: "db1", Session: "e-1"})
		}},
		"a drill of which one session is reviewed": {policy.ReviewOverdue, 2, 1, func(r *testLog) {
			r.reportReady("db1")
			r.drill("db1")
			r.Now += 2*day + 2*hour
			r.Add(&event.EntryReviewed{Host: "db1", Session: "e-1"})
		}},
		"backups that keep failing": {policy.BackupOverdue, 2, 1, func(r *testLog) {
			r.revise(withBackupJob)
			r.Now += 5 * day
			r.runBackupJob("backup-failed")
		}},
		"backups that work again": {policy.BackupOverdue, 2, 0, func(r *testLog) {
			r.revise(withBackupJob)
			r.Now += 5 * day
			r.runBackupJob(policy.BackupCompleted)
		}},
		"two disks that fill": {policy.DiskFilling, 3, 2, func(r *testLog) {
			for _, name := range []statement.BrokerName{"b1", "b2", "b1"} {
				e := new(event.DiskFilling)
				e.Broker = name
				r.Add(e)
			}
		}},
		"the policy expires": {policy.PolicyExpiry, 2, 1, func(r *testLog) { r.Now = r.Policy.Expires + day }},
	} {
		t.Run(name, func(t *testing.T) {
			for rules, want := range map[int]int{8: c.under8, 9: c.under9} {
				r := newTestLog(t, currentVersion).underRules(rules)
				c.step(r)
				if open := r.open(c.rule); len(open) != want {
					t.Errorf("under rules %d, %d are open, want %d", rules, len(open), want)
				}
			}
		})
	}
}

const cronJob = "planted: /etc/cron.d/app: cron, mode 0644"

func (r *testLog) reportChanges(host statement.HostName, grant string, items ...string) {
	r.Report(host, statement.Report{What: statement.ResidueFound, Grant: grant, Items: items})
}

func TestChangeLeftBehindRaisesOneAlertThatNamesUserWithRootFirst(t *testing.T) {
	for first := range 4 {
		r := newTestLog(t, nil).underRules(9)
		yann := r.openOnDB1("yann", "db-admin")
		zoe := r.openOnDB1("zoe", "root")
		reports := [][]string{
			{yann, cronJob + " (by 2026-11-16T09:00:00Z, perhaps before the window)", concurrentGrantItem(zoe)},
			{zoe, cronJob, concurrentGrantItem(yann)},
			{r.openOnDB1("erin", "db-admin"), "not by this grant: nothing ran", cronJob, concurrentGrantItem(yann + ", " + zoe)},
			{r.openOnDB1("xavier", "db-admin"), cronJob, concurrentGrantItem(zoe)},
		}
		for _, report := range slices.Concat(reports[first:], reports[:first]) {
			r.reportChanges("db1", report[0], report[1:]...)
		}
		r.wantAlerts(t, policy.Residue, 4)
		open := r.open(policy.Residue)
		if len(open) != 1 || !strings.Contains(open[0].Text, "possible authors: zoe (root), ") {
			t.Fatalf("%d are open, the first says: %s", len(open), open[0].Text)
		}
		if got := slices.Sorted(slices.Values(open[0].Actors)); !slices.Equal(got, []statement.Person{"xavier", "yann", "zoe"}) {
			t.Errorf("the alert involves %v", got)
		}
	}
}

func TestOpenAlertDoesNotSuppressAlertAboutAnotherChangeLeftBehind(t *testing.T) {
	for name, next := range map[string]func(r *testLog, zoe, yann string){
		"one more change": func(r *testLog, zoe, yann string) {
			r.reportChanges("db1", yann, cronJob, secondRoot, concurrentGrantItem(zoe))
		},
		"a shortened list": func(r *testLog, zoe, yann string) {
			r.reportChanges("db1", yann, cronJob, "and 3 more", concurrentGrantItem(zoe))
		},
		"another host":  func(r *testLog, zoe, yann string) { r.reportChanges("db2", yann, cronJob, concurrentGrantItem(zoe)) },
		"a later grant": func(r *testLog, _, _ string) { r.reportChanges("db1", r.openOnDB1("zoe", "root"), cronJob) },
		"another root": func(r *testLog, zoe, _ string) {
			r.reportChanges("db1", r.openOnDB1("bob", "root"), cronJob, concurrentGrantItem(zoe))
		},
	} {
		r := newTestLog(t, nil).underRules(9)
		zoe := r.openOnDB1("zoe", "root")
		yann := r.openOnDB1("yann", "db-admin")
		r.reportChanges("db1", zoe, cronJob, concurrentGrantItem(yann))
		next(r, zoe, yann)
		open := r.open(policy.Residue)
		if len(open) != 2 || (open[1].Host == "db2" && open[1].Involves("zoe")) {
			t.Errorf("%s: %+v", name, open)
		}
	}
}

func TestOneChangeOnManyHostsNotifiesOnceForEachGrant(t *testing.T) {
	r := newTestLog(t, nil).underRules(9)
	hosts := []statement.HostName{"db1", "db2", "db3"}
	grants := []broker.Grant{r.AddRequest("zoe", "root", "db1", office, "work"), r.request(office)}
	for _, g := range grants {
		g.Hosts = hosts
		r.Open(g, "bob")
	}
	for i, g := range grants {
		for _, host := range hosts {
			r.reportChanges(host, string(g.ID), cronJob, concurrentGrantItem(string(grants[1-i].ID)))
		}
	}
	r.wantAlerts(t, policy.Residue, 2)
	if open := r.open(policy.Residue); len(open) != 1 || open[0].AlsoOn != "db2, db3" {
		t.Errorf("%d are open", len(open))
	}
}

func TestPolicyChangeAlertListsNewAdminKeyFirst(t *testing.T) {
	for _, admin := range []statement.Person{"dave", "frank"} {
		r := newTestLog(t, nil).underRules(9)
		revises(joins("adam", "engineers"), eligibleForRoot("adam"), addsKey(admin))(r)
		if a := r.wantAlerts(t, policy.PolicyChange, 1)[0]; !strings.HasPrefix(a.Text, "policy revision 2: "+string(admin)+" signs with") {
			t.Error(a.Text)
		}
	}
}

func TestAlertIsDeduplicatedAcrossRestartsUntilItIsClosed(t *testing.T) {
	r := newTestLog(t, nil).underRules(9)
	r.block("erin")
	r.alerts("")
	saved, err := json.Marshal(r.detector)
	r.detector = new(Detector)
	if err != nil || json.Unmarshal(saved, r.detector) != nil || r.detector.Resume(Difference) != nil {
		t.Fatalf("%v: %s", err, saved)
	}
	r.block("erin")
	r.acknowledge("frank", r.open(policy.KeyBlock)[0])
	r.Now += day
	if open := r.open(policy.KeyBlock); len(open) > 0 || len(r.detector.Subjects) > 0 {
		t.Errorf("%v are open, and it remembers %v", open, r.detector.Subjects)
	}
}

func TestBlockingTwoSSOSubjectsWithTheSameNameLeavesTwoAlerts(t *testing.T) {
	r := newTestLog(t, func(doc *policy.Document) {
		brokertest.NewProvider(t, "corp").AddTo(doc)
		erin := doc.People["erin"]
		erin.Subjects = map[statement.IssuerName]string{"corp": "erins"}
		doc.People["erin"] = erin
	}).underRules(9)
	blockOf := func(subject string) *event.SubjectBlocked {
		body := statement.SubjectBlock{Of: "erin", Issuer: "corp", Subject: subject}
		return &event.SubjectBlocked{Person: "dave", Of: body.Of, Proof: brokertest.Unsigned(body)}
	}
	wantOpen := func(want int) {
		t.Helper()
		if open := r.open(policy.KeyBlock); len(open) != want {
			t.Errorf("%d are open, want %d", len(open), want)
		}
	}

	r.block("erin")
	r.Add(blockOf("erins"), blockOf("yanns"), blockOf("zoes"), blockOf("zoes"))
	wantOpen(3)
	r.revise(leaves("erin"))
	wantOpen(2)
	r.Add((*event.SubjectUnblocked)(blockOf("zoes")), blockOf("zoes"))
	wantOpen(4)
}

func TestOnlyNewestAccessReviewReminderOfEachRoleStaysOpen(t *testing.T) {
	reviewed := func(role *policy.Role) {
		role.Review = &policy.EligibilityReview{Every: 30 * day, Within: 7 * day, By: []policy.Name{"approvers"}}
	}
	for _, rules := range []int{8, 9} {
		r := newTestLog(t, currentVersion).underRules(rules)
		revises(changeRole("db-admin", reviewed), changeRole("root", reviewed))(r)
		r.Now += 65 * day
		want := r.alerts(policy.EligibilityDue)
		if len(want) < 4 {
			t.Fatalf("only %d reminders were raised", len(want))
		}
		if rules == 9 {
			want = want[len(want)-2:]
		}
		if open := r.open(policy.EligibilityDue); !slices.EqualFunc(open, want, func(a, b Alert) bool { return a.ID == b.ID }) {
			t.Errorf("under rules %d, these are open: %+v", rules, open)
		}
	}
}

func TestAnEligibilityReminderClosesWhenNothingIsLeftToDo(t *testing.T) {
	answer := func(r *testLog, keep bool, users ...statement.Person) {
		body := statement.Attestation{Role: "db-admin", People: users, Keep: keep}
		r.Add(&event.EligibilityReviewed{Person: "bob", Proof: brokertest.Unsigned(body)})
	}
	for name, c := range map[string]struct {
		open int
		step func(*testLog)
	}{
		"one user is not reviewed": {1, func(r *testLog) { answer(r, true, "alice") }},
		"all users are kept":       {0, func(r *testLog) { answer(r, true, "alice", "erin") }},
		"users must be removed":    {1, func(r *testLog) { answer(r, false, "alice", "erin") }},
		"the user was removed": {0, func(r *testLog) {
			answer(r, true, "alice")
			answer(r, false, "erin")
			r.revise(changeRole("db-admin", func(role *policy.Role) { role.Eligible = []policy.Name{"alice"} }))
		}},
		"the round has ended": {0, func(r *testLog) { r.Now += 8 * day }},
		"the review is gone":  {0, revises(changeRole("db-admin", func(role *policy.Role) { role.Review = nil }))},
		"the role is gone":    {0, revises(func(doc *policy.Document) { delete(doc.Roles, "db-admin") })},
	} {
		for rules, want := range map[int]int{8: 1, 9: c.open} {
			r := newTestLog(t, currentVersion).underRules(rules)
			r.revise(changeRole("db-admin", func(role *policy.Role) {
				role.Eligible = []policy.Name{"alice", "erin"}
				role.Review = &policy.EligibilityReview{Every: 30 * day, Within: 7 * day, By: []policy.Name{"approvers"}}
			}))
			c.step(r)
			if open := r.open(policy.EligibilityDue); len(open) != want {
				t.Errorf("%s: under rules %d, %d are open, want %d", name, rules, len(open), want)
			}
		}
	}
}

func TestAReminderToReviewAnSSOGroupStaysOpen(t *testing.T) {
	r := newDirectoryLog(t).underRules(9)
	r.Now += 8 * day
	if open := r.open(policy.EligibilityDue); len(open) != 1 {
		t.Errorf("%d are open", len(open))
	}
}
