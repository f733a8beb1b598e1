package server

import (
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// An approver sees where a request came from, how much of the budget is used, and whether it is the person's first for
// the role, also once the state has dropped the one before.
func TestApproverSeesWhereARequestCameFromAndWhetherItIsTheUsersFirst(t *testing.T) {
	j := newLimitedBroker(t, func(r *policy.Role) {
		r.Approvals = policy.Approvals{Count: 1, From: []policy.Name{"approvers"}}
		r.PlainKey = false
		r.Networks = []string{"127.0.0.0/8"}
		r.Budget = policy.Budget{Time: 8 * 3600, Per: 7 * statement.Day}
	})
	inbox := func() api.RequestView {
		t.Helper()
		all, err := j.clientOf("bob").Inbox(t.Context())
		j.must(err)
		if len(all) != 1 {
			t.Fatalf("%d requests wait", len(all))
		}
		one, err := j.clientOf("bob").Request(t.Context(), string(all[0].ID))
		j.must(err)
		if one.Judged != all[0].Judged || one.First != all[0].First || *one.Budget != *all[0].Budget {
			t.Errorf("the inbox says %+v, the request %+v", all[0], one)
		}
		return one
	}
	ask := j.requestWithCode("alice", "")
	j.mustSubmit(ask)
	view := inbox()
	if want := (api.BudgetView{Time: 8 * 3600, Per: 7 * statement.Day}); *view.Budget != want || !view.First ||
		view.Judged.Source != "127.0.0.1" {
		t.Errorf("the first request: %+v %+v first %t", *view.Budget, view.Judged, view.First)
	}
	granted := j.mustSubmit(j.deployment.Approve("bob", ask, nil))
	if view, err := j.clientOf("bob").Request(t.Context(), string(granted.Request)); err != nil || !view.First ||
		view.Budget.Used != 600 {
		t.Errorf("once granted: %+v, %v", view, err)
	}
	j.mustSubmit(j.endOf("alice", *granted.Grant, statement.Return))
	j.mustSubmit(j.requestWithCode("alice", ""))
	view = inbox()
	if view.First || view.Budget.Used > 60 {
		t.Errorf("the second request: %+v first %t", *view.Budget, view.First)
	}
	j.mustSubmit(j.deployment.Sign(statement.Decision{Head: j.deployment.Head(statement.KindDecision, "bob"),
		Request: view.Dossier.Request.Hash(), Verdict: statement.Deny}, "bob"))
	j.mustSubmit(j.requestWithCode("erin", ""))
	view = inbox()
	if !view.First || view.Budget.Used != 0 {
		t.Errorf("another person's first: %+v first %t", *view.Budget, view.First)
	}
}

// Reviews and renewals are shown until somebody has closed them.
func TestOpenAccessReviewsAreShownOnlyToUsersWhoCanCloseThem(t *testing.T) {
	ends := brokertest.Now() + 3600
	s := newTestBroker(t, func(doc *policy.Document) {
		fire := doc.Roles["db-admin"]
		fire.Emergency = true
		fire.PlainKey = true
		fire.Eligible = []policy.Name{"alice", "bob"}
		fire.Dated = []policy.Eligibility{{Who: "erin", Until: ends}}
		doc.Roles["fire"] = fire
	}, nil)
	see := func(person statement.Person) (reviews, renewals int) {
		t.Helper()
		open, err := s.clientOf(person).Reviews(t.Context())
		s.must(err)
		asked, err := s.clientOf(person).Renewals(t.Context())
		s.must(err)
		return len(open), len(asked)
	}
	grant := s.grant("bob", "fire", "db1", brokertest.Key(t))
	s.mustSubmit(s.deployment.Sign(statement.Renewal{Head: s.deployment.Head(statement.KindRenewal, "erin"),
		Role: "fire", Until: ends + 3600, Reason: "goes on"}, "erin"))
	for person, want := range map[statement.Person][2]int{"alice": {0, 0}, "bob": {0, 0}, "carol": {1, 0},
		"frank": {1, 0}, "erin": {0, 1}, "dave": {0, 1}, "mallory": {0, 0}} {
		if reviews, renewals := see(person); reviews != want[0] || renewals != want[1] {
			t.Errorf("%s sees %d reviews and %d renewals, want %v", person, reviews, renewals, want)
		}
	}
	roles, err := s.clientOf("erin").Roles(t.Context())
	s.must(err)
	at := slices.IndexFunc(roles, func(r api.RoleView) bool { return r.Role == "fire" })
	if at < 0 || roles[at].EligibleUntil != ends || !roles[at].Emergency || roles[at].Approvals != 0 {
		t.Errorf("erin's roles: %+v", roles)
	}
	review := s.deployment.Sign(statement.Review{Head: s.deployment.Head(statement.KindReview, "carol"),
		Grant: string(grant), Reason: "looked"}, "carol")
	if _, err := s.clientOf("carol").Submit(t.Context(), review); broker.KindOf(err) != broker.Conflict {
		t.Errorf("the review of an open grant: %v", err)
	}
	s.mustSubmit(s.endOf("dave", grant, statement.Revoke))
	s.mustSubmit(review)
	if reviews, _ := see("frank"); reviews != 0 {
		t.Error("a review that was done is still open")
	}
}

// TestWhoamiShowsTOTPEnrolmentAndLockout asks before codes are enrolled, afterwards, and while they are locked.
func TestWhoamiShowsTOTPEnrolmentAndLockout(t *testing.T) {
	j := newLimitedBroker(t, requireCode)
	factor := func() api.FactorView {
		t.Helper()
		who, err := j.clientOf("alice").Whoami(t.Context())
		j.must(err)
		return who.Factor
	}
	if f := factor(); f != (api.FactorView{}) {
		t.Errorf("before: %+v", f)
	}
	seed := j.enrolCodes("alice")
	if f := factor(); f != (api.FactorView{Enrolled: true}) {
		t.Errorf("enrolled: %+v", f)
	}
	for range fsm.MaxFailures {
		j.mustRefuseWith(j.requestWithCode("alice", j.wrongCode(seed)), "the TOTP code is wrong")
	}
	if f := factor(); !f.Enrolled || f.LockedUntil <= brokertest.Now() {
		t.Errorf("locked: %+v", f)
	}
	j.mustSubmit(j.deployment.Sign(statement.Factor{Head: j.deployment.Head(statement.KindFactor, "dave"),
		Action: statement.ResetFactor, Of: "alice", Reason: "lost"}, "dave"))
	if f := factor(); f != (api.FactorView{}) {
		t.Errorf("taken away: %+v", f)
	}
}
