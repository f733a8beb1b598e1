package alert

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// newDirectoryLog returns a log in which directory groups request and approve db-admin, and the role has an
// eligibility review.
func newDirectoryLog(t *testing.T) *testLog {
	return newTestLog(t, func(doc *policy.Document) {
		brokertest.NewProvider(t, "corp").AddTo(doc)
		changeRole("db-admin", func(r *policy.Role) {
			r.Eligible = []policy.Name{"corp:dba"}
			r.Approvals.From = []policy.Name{"corp:leads"}
			r.Trusts = []statement.IssuerName{"corp"}
			r.Review = &policy.EligibilityReview{Every: 30 * day, Within: 7 * day, By: []policy.Name{"approvers"}}
		})(doc)
	})
}

func TestAlertAboutAlwaysHavingSameApproverAlsoCoversSSOGroups(t *testing.T) {
	r := newDirectoryLog(t)
	for range 20 {
		r.Open(r.AddRequest("zoe@corp", "db-admin", "db1", office, "work"), "lena@corp")
	}
	if all := r.alerts(policy.SamePair); len(all) != 1 || !strings.Contains(all[0].Summary().What, "any member of corp:leads") {
		t.Errorf("alerts: %+v", all)
	}
}

func TestAccessReviewReminderListsSSOGroupsItDoesNotCover(t *testing.T) {
	r := newDirectoryLog(t)
	r.Now += 45 * day
	all := r.alerts(policy.EligibilityDue)
	if len(all) != 2 || !strings.Contains(all[1].Summary().What, "not reviewed here: corp:dba (review the members in the identity provider)") {
		t.Errorf("alerts: %+v", all)
	}
}

func TestAYearlyReviewListsTheSSOUsersOfTheWholeYear(t *testing.T) {
	r := newDirectoryLog(t).underRules(9)
	r.revise(changeRole("db-admin", func(role *policy.Role) {
		role.Review = &policy.EligibilityReview{Every: 365 * day, Within: 14 * day, By: role.Review.By}
	}))
	r.Open(r.AddRequest("zoe@corp", "db-admin", "db1", office, "work"), "lena@corp")
	r.AddRequest("yann@corp", "db-admin", "db1", office, "never approved")
	for year, want := range []int{1, 1, 0} {
		r.alerts(policy.EligibilityDue)
		if got := r.detector.SSOUsers("db-admin", r.Now); len(got) != want {
			t.Errorf("after %d years: %+v, want %d users", year, got, want)
		}
		r.Now += 370 * day
	}
	if got := r.detector.SSOUsers("no-such-role", r.Now); got != nil {
		t.Errorf("an unknown role has the users %+v", got)
	}
}

func TestAccessReviewCoversSSOUsers(t *testing.T) {
	for rules, want := range map[int][]string{
		9:  {"yann@corp: zoe@corp:", "yann@corp: zoe@corp:", "yann@corp: zoe@corp:"},
		10: {"yann@corp:open zoe@corp:open", "yann@corp: zoe@corp:remove", "yann@corp:open zoe@corp:remove"},
	} {
		r := newDirectoryLog(t).underRules(rules)
		r.revise(changeRole("db-admin", func(role *policy.Role) {
			role.Review = &policy.EligibilityReview{Every: 30 * day, Within: 7 * day, By: role.Review.By, SilenceRemoves: true}
		}))
		var got []string
		look := func() {
			r.alerts(policy.EligibilityDue)
			var outcomes []string
			for _, e := range r.detector.SSOUsers("db-admin", r.Now) {
				outcomes = append(outcomes, string(e.Person)+":"+string(e.Outcome))
			}
			got = append(got, strings.Join(outcomes, " "))
		}
		for _, user := range []statement.Person{"yann@corp", "zoe@corp"} {
			r.Open(r.AddRequest(user, "db-admin", "db1", office, "work"), "lena@corp")
		}
		look()
		r.Add(&event.EligibilityReviewed{Person: "bob",
			Proof: brokertest.Unsigned(statement.Attestation{Role: "db-admin", People: []statement.Person{"zoe@corp"}})})
		r.Now += 10 * day // after the deadline
		look()
		r.Now += 21 * day // in the next round
		look()
		if !slices.Equal(got, want) {
			t.Errorf("rules %d: got %q, want %q", rules, got, want)
		}

		all := r.alerts(policy.EligibilityDue)
		if text := all[len(all)-1].Summary().What; strings.Contains(text, "users not yet reviewed: 1") != (rules == 10) {
			t.Errorf("rules %d: the alert says %s", rules, text)
		}
	}
}

// The list must show the removals that brokers enforce, and no others.
func TestUserRemovedInAccessReviewIsListedUntilARevisionUndoesIt(t *testing.T) {
	eligible := func(names ...policy.Name) edit {
		return changeRole("db-admin", func(role *policy.Role) { role.Eligible = names })
	}
	review := func(review *policy.EligibilityReview) edit {
		return changeRole("db-admin", func(role *policy.Role) { role.Review = review })
	}
	for name, c := range map[string]struct {
		changes  []edit
		isListed bool
	}{
		"she is pruned, but may be in the group": {[]edit{eligible("corp:dba")}, true},
		"she is added again":                     {[]edit{eligible("corp:dba"), eligible("alice", "corp:dba")}, false},
		"the review is dropped and added again": {[]edit{review(nil),
			review(&policy.EligibilityReview{Every: 30 * day, Within: day, By: []policy.Name{"approvers"}})}, false},
	} {
		t.Run(name, func(t *testing.T) {
			for rules, want := range map[int]bool{10: true, 11: c.isListed} {
				r := newDirectoryLog(t).underRules(rules)
				r.revise(func(doc *policy.Document) {
					eligible("alice", "corp:dba")(doc)
					alice := doc.People["alice"]
					alice.Subjects = map[statement.IssuerName]string{"corp": "id-alice"}
					doc.People["alice"] = alice
				})
				r.Add(&event.EligibilityReviewed{Person: "bob",
					Proof: brokertest.Unsigned(statement.Attestation{Role: "db-admin", People: []statement.Person{"alice"}})})
				for _, change := range c.changes {
					r.revise(change)
				}
				r.alerts(policy.EligibilityDue)
				all := slices.Concat(r.detector.Eligibilities("db-admin", r.Now), r.detector.SSOUsers("db-admin", r.Now))
				if got := len(all) == 1 && all[0].Outcome == Remove; got != want {
					t.Errorf("rules %d: got %+v, want a removal: %t", rules, all, want)
				}
			}
		})
	}
}
