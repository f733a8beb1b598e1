package fsm

import (
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

func TestInboxListsOnlyRequestsUserCanDecideNow(t *testing.T) {
	dep := newDeployment(t)
	bobs := dep.signRequest("bob", "root", "db1")
	half := dep.signRequest("alice", "root", "db1")
	open := dep.signRequest("alice", "db-admin", "db1")
	denied := dep.signRequest("erin", "db-admin", "db1")
	for _, p := range []statement.Proof{bobs, half, open, denied} {
		dep.accept(p)
	}
	dep.accept(dep.signApproval("carol", half))
	dep.accept(dep.signDenial("carol", denied))
	cases := map[statement.Person][]statement.Proof{
		"bob": {half, open}, "carol": {bobs, open}, "gwen": {bobs, half, open}, "alice": nil, "dave": nil,
		"nobody": nil,
	}
	for person, want := range cases {
		var got, wanted []broker.RequestID
		for _, r := range dep.state.Inbox(Signer{Person: person}, dep.now) {
			got = append(got, r.ID)
		}
		for _, p := range want {
			wanted = append(wanted, broker.StemOf(p.Hash()).Request())
		}
		if !slices.Equal(got, wanted) {
			t.Errorf("%s: %v, want %v", person, got, wanted)
		}
	}
	if left := dep.state.Inbox(Signer{Person: "gwen"}, dep.now+3601); len(left) != 0 {
		t.Errorf("expired requests in the inbox: %v", left)
	}
}

func TestRequestsAndGrantsAreFoundByIDPrefix(t *testing.T) {
	dep := newDeployment(t)
	grant := dep.openGrant()
	pending := dep.signRequest("alice", "root", "db1")
	dep.accept(pending)
	stem := string(broker.StemOf(grant.Hash()))
	other := string(broker.StemOf(pending.Hash()))
	for _, prefix := range []string{"r-" + stem, "g-" + stem, stem, "r-" + stem[:6], "g-" + stem[:6], stem[:6]} {
		if r, err := dep.state.FindGrant(prefix); err != nil || string(r.ID.Stem()) != stem {
			t.Errorf("grant %s: %v", prefix, err)
		}
	}
	if r, err := dep.state.FindRequest(other[:6]); err != nil || string(r.ID.Stem()) != other {
		t.Errorf("request: %v", err)
	}
	refused := map[string]broker.Kind{"r-" + other: broker.Missing, "zzzzzz": broker.Missing, "": broker.Invalid,
		"r-": broker.Invalid, "g-0": broker.Invalid, "../x": broker.Invalid, stem + "a": broker.Invalid}
	for prefix, want := range refused {
		if _, err := dep.state.FindGrant(prefix); broker.KindOf(err) != want {
			t.Errorf("grant %q: %v", prefix, err)
		}
	}
	seen := map[byte]bool{}
	for {
		p := dep.signRequest("erin", "web-deploy", "web1")
		dep.accept(p)
		first := broker.StemOf(p.Hash())[0]
		if seen[first] {
			if _, err := dep.state.FindRequest(string(first)); broker.KindOf(err) != broker.Conflict {
				t.Errorf("two start with %c: %v", first, err)
			}
			return
		}
		seen[first] = true
	}
}

func TestEndedRequestsAreForgottenAfterAnHour(t *testing.T) {
	dep := newDeployment(t)
	grant := dep.openGrant()
	denied := dep.signRequest("alice", "root", "db1")
	dep.accept(denied)
	dep.accept(dep.signDenial("bob", denied))
	dep.now += 1800
	dep.tick()
	over := dep.now
	held := func(p statement.Proof) bool {
		_, ok := dep.state.Request(broker.StemOf(p.Hash()).Request())
		return ok
	}
	dep.now = over.Add(Retention)
	dep.accept(dep.signRequest("erin", "web-deploy", "web1"))
	if !held(grant) || !held(denied) {
		t.Error("forgotten too early")
	}
	dep.now++
	dep.accept(dep.signRequest("erin", "web-deploy", "web1"))
	if held(grant) {
		t.Error("the grant is not forgotten")
	}
	dep.now = startTime.Add(3600 + Retention + 1)
	dep.accept(dep.signRequest("erin", "web-deploy", "web1"))
	if held(denied) {
		t.Error("the denied request is not forgotten")
	}
	for _, p := range []statement.Proof{grant, denied} {
		if d, err := dep.file(p); broker.KindOf(err) != broker.Expired || len(d.Events) != 0 {
			t.Errorf("a forgotten request filed again: %v %v", kinds(d.Events), err)
		}
	}
}

func TestStateDoesNotGrowWithExpiredGrants(t *testing.T) {
	dep := resumeDeployment(t)
	for range 200 {
		dep.accept(dep.signRequest("erin", "web-deploy", "web1"))
		dep.now += 1800
		dep.tick()
	}
	if n, m := len(dep.state.requests), len(dep.state.outcomes); n > 8 || m > 8 {
		t.Errorf("%d requests and %d outcomes are held after 200 windows", n, m)
	}
	if len(dep.state.open) != 0 || len(dep.state.pending) != 0 {
		t.Errorf("open %v, pending %v", dep.state.open, dep.state.pending)
	}
}

func TestApplyingEventsDoesNotMutateReadersCopies(t *testing.T) {
	dep := newDeployment(t)
	p := dep.signRequest("alice", "root", "db1")
	dep.accept(p)
	before := dep.requestOf(p)
	dep.accept(dep.signApproval("bob", p))
	dep.accept(dep.signApproval("carol", p))
	granted := dep.requestOf(p)
	dep.accept(dep.signEnd("alice", statement.Return, p))
	if before.State != broker.StatePending || before.Grant != nil || len(before.Dossier.Decisions) != 0 {
		t.Errorf("a reader's copy of a request changed: %+v", before)
	}
	if granted.Grant.Ended != nil || granted.Dossier.Ended != nil {
		t.Error("a reader's copy of a grant changed")
	}
}

func TestMergedGrantProofKeepsDecisionsAndEndFromBothCopies(t *testing.T) {
	dep := newDeployment(t)
	p := dep.signRequest("alice", "root", "db1")
	bob := dep.signApproval("bob", p)
	carol := dep.signApproval("carol", p)
	one := dep.dossier(p, bob)
	two := dep.dossier(p, carol, bob)
	two.Ended = &broker.Ended{How: broker.EndedByRevoke, At: dep.now}
	sum, err := broker.Merge(one, two)
	if err != nil || len(sum.Decisions) != 2 || sum.Ended == nil {
		t.Errorf("merged %+v, %v", sum, err)
	}
	again, err := broker.Merge(sum, one)
	if err != nil || again.Ended == nil {
		t.Error("an end was forgotten")
	}
	if _, err := broker.Merge(one, dep.dossier(bob)); broker.KindOf(err) != broker.Conflict {
		t.Errorf("dossiers of two requests: %v", err)
	}
	earlier := one
	earlier.Ended = &broker.Ended{How: broker.EndedByReturn, At: dep.now - 1}
	if sum, _ := broker.Merge(two, earlier); sum.Ended.How != broker.EndedByReturn {
		t.Errorf("the later of two ends was kept")
	}
}

func TestMergedGrantProofPrefersValidSignatures(t *testing.T) {
	dep := newDeployment(t)
	p := dep.signRequest("alice", "db-admin", "db1")
	yes := dep.signApproval("bob", p)
	spoiled := statement.Proof{Payload: yes.Payload, Signatures: p.Signatures}
	for name, pair := range map[string][2]broker.Dossier{
		"held first": {dep.dossier(p, spoiled), dep.dossier(p, yes)},
		"held last":  {dep.dossier(p, yes), dep.dossier(p, spoiled)},
	} {
		sum, err := broker.Merge(pair[0], pair[1])
		if err != nil {
			t.Fatal(err)
		}
		if _, err := broker.Prove(dep.chain, sum); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
