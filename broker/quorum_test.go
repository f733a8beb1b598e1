package broker_test

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// quorumOf returns a policy edit that makes db-admin need approvals from every part.
func quorumOf(first policy.Part, more ...policy.Part) func(*policy.Document) {
	return func(doc *policy.Document) {
		doc.Groups["sre"] = []statement.Person{"bob", "carol"}
		doc.Groups["security"] = []statement.Person{"carol", "gwen"}
		changeRole("db-admin", func(r *policy.Role) {
			r.Approvals = policy.Approvals{Count: first.Count, From: first.From}
			r.And = more
		})(doc)
	}
}

func part(count int, from ...policy.Name) policy.Part { return policy.Part{Count: count, From: from} }

func TestEveryPartOfQuorumNeedsDistinctApprovers(t *testing.T) {
	both := quorumOf(part(1, "security"), part(1, "sre"))
	cases := map[string]struct {
		parts func(*policy.Document)
		yes   []statement.Person
		open  bool
		needs []string // what is left, when it is not open
	}{
		"one of each":                      {both, []statement.Person{"bob", "gwen"}, true, nil},
		"one who is in both counts once":   {both, []statement.Person{"carol"}, false, []string{"1 of bob"}},
		"and makes room for who is in one": {both, []statement.Person{"carol", "bob"}, true, nil},
		"whichever part that is":           {both, []statement.Person{"carol", "gwen"}, true, nil},
		"two of one part do not fill another": {quorumOf(part(1, "security"), part(1, "bob", "dave")),
			[]statement.Person{"carol", "gwen"}, false, []string{"1 of bob, dave"}},
		"nobody has approved": {both, nil, false, []string{"1 of carol, gwen", "1 of bob, carol"}},
		"more than one of a part": {quorumOf(part(2, "approvers"), part(1, "dave")),
			[]statement.Person{"bob", "gwen", "dave"}, true, nil},
		"more than one of a part, one missing": {quorumOf(part(2, "approvers"), part(1, "dave")),
			[]statement.Person{"bob", "dave"}, false, []string{"1 of carol, gwen"}},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			dep := newDeployment(t)
			dep.revise(c.parts)
			p := dep.signRequest("alice", "db-admin", "db1")
			d := dep.dossier(p)
			for _, person := range c.yes {
				d.Decisions = append(d.Decisions, dep.signApproval(person, p))
			}
			if _, err := broker.Prove(dep.Chain, d); (err == nil) != c.open {
				t.Fatalf("got %v, want a grant: %v", err, c.open)
			}
			var left []string
			for _, need := range broker.Needs(dep.Chain, d, dep.now) {
				left = append(left, need.String())
			}
			slices.Sort(left)
			slices.Sort(c.needs)
			if !c.open && !slices.Equal(left, c.needs) {
				t.Errorf("it needs %v, want %v", left, c.needs)
			}
		})
	}
}

func TestApprovalDoesNotCountIfTooEarlyExpiredOrWithoutRequiredReason(t *testing.T) {
	fallback := func(r *policy.Role) { r.Fallback = []policy.Fallback{{After: 600, From: []policy.Name{"dave"}}} }
	withReason := func(r *policy.Role) { r.ApproverReason = true }
	two := func(r *policy.Role) { r.Approvals.Count = 2 }
	twoParts := func(r *policy.Role) {
		r.Approvals.From = []policy.Name{"bob", "gwen"}
		r.And = []policy.Part{part(1, "carol")}
		r.Fallback = []policy.Fallback{{After: 600, From: []policy.Name{"bob"}}}
	}
	type yes struct {
		person statement.Person
		after  statement.Seconds // each counts for 300 s
		reason string
	}
	for name, c := range map[string]struct {
		role      func(*policy.Role)
		approvals []yes
		granted   bool
	}{
		"a fallback approver before the delay": {fallback, []yes{{"dave", 599, ""}}, false},
		"a fallback approver after the delay":  {fallback, []yes{{"dave", 600, ""}}, true},
		"for another part, after the delay":    {twoParts, []yes{{"gwen", 500, ""}, {"bob", 600, ""}}, true},
		"for another part, before the delay":   {twoParts, []yes{{"bob", 500, ""}, {"gwen", 600, ""}}, false},
		"without the reason":                   {withReason, []yes{{"bob", 0, ""}}, false},
		"with the reason":                      {withReason, []yes{{"bob", 0, "seen the ticket"}}, true},
		"the second while the first counts":    {two, []yes{{"bob", 0, ""}, {"gwen", 300, ""}}, true},
		"the second after the first ran out":   {two, []yes{{"bob", 0, ""}, {"gwen", 301, ""}}, false},
	} {
		dep := newDeployment(t)
		dep.revise(changeRole("db-admin", c.role))
		start := dep.now
		d := dep.dossier(dep.signRequest("alice", "db-admin", "db1"))
		for _, a := range c.approvals {
			dep.now = start.Add(a.after)
			decision := dep.draftDecision(a.person, statement.Approve, d.Request)
			decision.Reason = a.reason
			d.Decisions = append(d.Decisions, dep.sign(decision, key(string(a.person))))
		}
		if _, err := broker.Prove(dep.Chain, d); (err == nil) != c.granted {
			t.Errorf("%s: got %v, want a grant: %v", name, err, c.granted)
		}
	}
}

// An approval counts only for the part for which it was valid, and an expired one hides no other.
func TestApprovalsCountTogetherOnlyIfValidAtTheSameTime(t *testing.T) {
	dep := newDeployment(t)
	dep.revise(changeRole("db-admin", func(r *policy.Role) {
		r.Approvals.From = []policy.Name{"bob", "gwen"}
		r.And = []policy.Part{part(1, "carol")}
		r.Fallback = []policy.Fallback{{After: 600, From: []policy.Name{"bob"}}}
	}))
	r := dep.draftRequest("alice", "db-admin", "db1")
	doc := dep.Chain.Current()
	yes := func(person statement.Person, from, until statement.Time, signIn *policy.SignIn) broker.Approval {
		return broker.Approval{Person: person, Created: dep.now + from, Until: dep.now + until, SignIn: signIn}
	}
	same := &policy.SignIn{Issuer: "corp", Subject: "one user"}
	for missing, filed := range [][]broker.Approval{
		{yes("bob", 0, 10, same), yes("gwen", 20, 30, same), yes("carol", 20, 30, nil)},
		{yes("bob", 0, 900, nil), yes("bob", 600, 610, nil), yes("gwen", 700, 900, nil)},
	} {
		if got := broker.TallyApprovals(doc, r, doc.Roles["db-admin"], filed).Missing(); got != missing {
			t.Errorf("%d approvals are missing, want %d", got, missing)
		}
	}
}

func TestNobodyMayDecideTheirOwnRequest(t *testing.T) {
	dep := newDeployment(t)
	r := dep.draftRequest("bob", "root", "db1")
	doc := dep.Chain.Current()
	if broker.MayDecide(doc, r, "bob", dep.now) || !broker.MayDecide(doc, r, "carol", dep.now) {
		t.Error("want carol, and not bob")
	}
}

func TestListOfMissingApprovalsNamesWhoCanStillApprove(t *testing.T) {
	dep := newDeployment(t)
	p := dep.signRequest("bob", "root", "db1")
	other := dep.signRequest("alice", "root", "db1")
	cases := map[string]struct {
		dossier broker.Dossier
		want    []string
	}{
		"nobody has decided, and the asker never counts": {dep.dossier(p), []string{"2 of carol, gwen"}},
		"one has approved": {dep.dossier(p, dep.signApproval("gwen", p)), []string{"1 of carol"}},
		"enough have approved": {dep.dossier(p, dep.signApproval("gwen", p),
			dep.signApproval("carol", p)), nil},
		"the asker's own approval is no help": {dep.dossier(other, dep.signApproval("mallory", other)),
			[]string{"2 of bob, carol, gwen"}},
		"a denial: nothing helps any more": {dep.dossier(p, dep.signDenial("gwen", p)), nil},
		"an approval of something else":    {dep.dossier(p, dep.signApproval("gwen", other)), nil},
		"a role that needs nobody":         {dep.dossier(dep.signRequest("alice", "web-deploy", "web1")), nil},
		"no dossier":                       {broker.Dossier{}, nil},
	}
	for name, c := range cases {
		var got []string
		for _, need := range broker.Needs(dep.Chain, c.dossier, dep.now) {
			got = append(got, need.String())
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
	if words := (broker.Need{Count: 1}).String(); !strings.Contains(words, "nobody is left") {
		t.Error(words)
	}
}

func TestOnlyStewardsOperatorsAndApproversMayRevoke(t *testing.T) {
	doc := brokertest.Policy(brokertest.Now(), publicKeyOf)
	doc.Stewards.People = []statement.Person{"dave"}
	doc.Operators = []statement.Person{"erin"}
	for user, want := range map[statement.Person]bool{
		"dave":  true,
		"erin":  true,
		"bob":   true,  // an approver
		"alice": false, // a requester
		"frank": false, // an auditor
	} {
		if broker.MayRevoke(&doc, user, "db-admin") != want {
			t.Errorf("%s: want %v", user, want)
		}
	}
}
