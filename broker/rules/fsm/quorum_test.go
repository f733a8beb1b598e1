package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// quorumOf returns an edit that makes db-admin need approvals from every part. The first part goes into Approvals.
func quorumOf(all ...policy.Part) func(*policy.Document, *policy.Role) {
	return func(doc *policy.Document, r *policy.Role) {
		doc.Groups["sre"] = []statement.Person{"bob", "carol"}
		doc.Groups["security"] = []statement.Person{"carol", "gwen"}
		r.Approvals = policy.Approvals{Count: all[0].Count, From: all[0].From}
		r.And = all[1:]
	}
}

func part(count int, from ...policy.Name) policy.Part { return policy.Part{Count: count, From: from} }

func TestARequestWaitsUntilEveryPartOfItsQuorumIsFilled(t *testing.T) {
	dep := newDeploymentWith(t, quorumOf(part(1, "security"), part(1, "sre")))
	p := dep.signRequest("alice", "db-admin", "db1")
	r := dep.fileAndApprove(p, "carol")
	if needs := dep.state.Needs(r.ID, dep.now); r.Grant != nil || len(needs) != 1 || needs[0].String() != "1 of bob" {
		t.Fatalf("grant %v, needs %v", r.Grant, needs)
	}
	dep.accept(dep.signApproval("gwen", p))
	if dep.requestOf(p).Grant == nil {
		t.Error("nothing opened")
	}
}

func TestFallbackApproversCountAfterTheirDelay(t *testing.T) {
	dep := newDeploymentWith(t, func(doc *policy.Document, r *policy.Role) {
		r.Fallback = []policy.Fallback{{After: 600, From: []policy.Name{"dave"}},
			{After: 1200, From: []policy.Name{"frank"}}}
	})
	p := dep.signRequest("alice", "db-admin", "db1")
	dep.accept(p)
	dep.now += 599
	refuseBecause(t, dep, broker.Denied, dep.signApproval("dave", p), "dave is not an approver of role db-admin")
	dep.now++
	refuseBecause(t, dep, broker.Denied, dep.signApproval("frank", p), "frank is not an approver of role db-admin")
	if needs := dep.state.Needs(dep.requestOf(p).ID, dep.now); len(needs) != 1 ||
		needs[0].String() != "1 of bob, carol, dave, gwen" {
		t.Errorf("needs %v", needs)
	}
	if len(dep.state.Inbox(Signer{Person: "dave"}, dep.now)) != 1 || len(dep.state.Inbox(Signer{Person: "frank"}, dep.now)) != 0 {
		t.Error("the wrong people find it in their inbox")
	}
	dep.accept(dep.signApproval("dave", p))
	if dep.requestOf(p).Grant == nil {
		t.Error("nothing opened")
	}
}

func TestApprovalExpiresAtItsNotAfterTime(t *testing.T) {
	dep := newDeploymentWith(t, quorumOf(part(2, "approvers")))
	p := dep.signRequestWith(func(r *statement.Request) { r.Expires = dep.now.Add(3600) })
	dep.accept(p)
	dep.accept(dep.signApproval("bob", p)) // for five minutes
	refuseBecause(t, dep, broker.Conflict, dep.signApproval("bob", p), "bob has already approved or denied")
	dep.now += 301
	dep.accept(dep.signApproval("gwen", p))
	if dep.requestOf(p).Grant != nil {
		t.Fatal("a yes counts that was over")
	}
	if needs := dep.state.Needs(dep.requestOf(p).ID, dep.now); len(needs) != 1 ||
		needs[0].String() != "1 of bob, carol" {
		t.Errorf("needs %v", needs)
	}
	dep.accept(dep.signApproval("bob", p))
	if r := dep.requestOf(p); r.Grant == nil || r.Grant.From != dep.now {
		t.Errorf("grant %+v", r.Grant)
	}
}

func TestAnApproverMustGiveAReasonWhereTheRoleDemandsOne(t *testing.T) {
	dep := newDeploymentWith(t, func(_ *policy.Document, r *policy.Role) { r.ApproverReason = true })
	p := dep.signRequest("alice", "db-admin", "db1")
	dep.accept(p)
	silent := dep.signApproval("bob", p)
	refuseBecause(t, dep, broker.Denied, silent, "bob gave no reason")
	d := dep.draftDecision("bob", statement.Approve, p)
	d.Reason = "seen the ticket"
	dep.accept(dep.sign(d, key("bob")))
	if dep.requestOf(p).Grant == nil {
		t.Error("nothing opened")
	}
}
