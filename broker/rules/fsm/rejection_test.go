package fsm

import (
	"bytes"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func addReview(r *policy.Role) {
	r.Review = &policy.EligibilityReview{Every: 90 * statement.Day, Within: statement.Day, By: []policy.Name{"carol"}}
}

// signAnswer signs carol's answer in an eligibility review.
func (dep *deployment) signAnswer(role statement.RoleName, user statement.Person, keep bool) statement.Proof {
	dep.t.Helper()
	return dep.sign(statement.Attestation{Head: dep.head(statement.KindAttestation, "carol"), Role: role,
		People: []statement.Person{user}, Keep: keep, Reason: "quarterly"}, key("carol"))
}

func newReviewedDeployment(t tester, rules int) *deployment {
	t.Helper()
	dep := newDeploymentUnder(t, rules)
	dep.accept(dep.signRevision(changeRole("db-admin", addReview)))
	return dep
}

func TestUserRemovedInAccessReviewCannotRequestRoleUntilReinstated(t *testing.T) {
	dep := newReviewedDeployment(t, 11)
	dep.accept(dep.signAnswer("db-admin", "alice", false))
	dep.reload()
	dep.refuseWith("eligibility-removed", dep.signRequest("alice", "db-admin", "db1"))
	dep.accept(dep.signRequest("erin", "db-admin", "db1"))
	dep.accept(dep.signRequest("alice", "root", "db1"))

	dep.accept(dep.signAnswer("db-admin", "alice", true))
	dep.openGrant()
}

func TestUserRemovedInAccessReviewLosesPendingRequestsAndScheduledGrants(t *testing.T) {
	dep := newReviewedDeployment(t, 11)
	active := dep.openGrant()
	extension := dep.signExtension(active)
	dep.fileAndApprove(extension, "bob")
	scheduled := dep.signRequestWith(func(r *statement.Request) { r.At = dep.now.Add(600) })
	dep.fileAndApprove(scheduled, "bob")
	pending := dep.signRequest("alice", "db-admin", "db2")
	dep.accept(pending)
	othersRequest := dep.signRequest("erin", "db-admin", "db2")
	dep.accept(othersRequest)
	otherRole := dep.signRequest("alice", "root", "db2")
	dep.accept(otherRole)

	dep.accept(dep.signAnswer("db-admin", "alice", false))
	if dep.requestOf(extension).live(dep.now) || dep.requestOf(scheduled).live(dep.now) {
		t.Error("a grant will still start after the removal")
	}
	dep.refuse(broker.Expired, dep.signApproval("bob", pending))
	dep.refuseWith("eligibility-removed", dep.signExtension(active))
	if !dep.requestOf(active).live(dep.now) {
		t.Error("the removal closed a session")
	}
	dep.accept(dep.signApproval("bob", othersRequest))
	dep.accept(dep.signApproval("bob", otherRole))
}

func TestUserRemovedInAccessReviewIsRefusedEvenIfPreapproved(t *testing.T) {
	dep := newReviewedDeployment(t, 11)
	dep.accept(dep.signRevision(changeRole("db-admin", func(r *policy.Role) { r.Active = []policy.Eligibility{{Who: "alice"}} })))
	dep.accept(dep.signAnswer("db-admin", "alice", false))
	dep.refuseWith("eligibility-removed", dep.signRequest("alice", "db-admin", "db1"))
}

func TestUserRemovedInAccessReviewCanStillUseEmergencyAndAdminRoles(t *testing.T) {
	dep := newDeployment(t)
	dep.accept(dep.signRevision(func(doc *policy.Document) {
		changeRole("db-admin", func(r *policy.Role) {
			addReview(r)
			r.Emergency = true
			r.PlainKey = true
		})(doc)
		brokertest.WithAdminRoles(doc)
		changeRole("operator", addReview)(doc)
	}))
	duty := dep.draftRequest("erin", "operator")
	brokertest.ForAdmin(&duty)
	pending := dep.sign(duty, key("erin"))
	dep.accept(pending)

	dep.accept(dep.signAnswer("db-admin", "alice", false))
	dep.accept(dep.signAnswer("operator", "erin", false))
	dep.accept(dep.signRequest("alice", "db-admin", "db1"))
	dep.accept(dep.signApproval("bob", pending))
	duty.Head = dep.head(statement.KindRequest, "erin")
	dep.accept(dep.sign(duty, key("erin")))
}

func TestUserRemovedInAccessReviewIsRefusedEvenIfSSOGroupIsEligible(t *testing.T) {
	eligible := func(names ...policy.Name) func(*policy.Document) {
		return changeRole("ops", func(r *policy.Role) { r.Eligible = names })
	}
	dep := newDirectory(t, addReview)
	dep.accept(dep.signRevision(eligible("alice", "corp:dba")))
	alice := dep.logInAs("alice", "id-alice", "alice", "dba")
	zoe := dep.join("zoe", "dba")
	dep.accept(dep.signAnswer("ops", "alice", false))
	dep.accept(dep.signAnswer("ops", "zoe@corp", false))

	dep.accept(dep.signRevision(eligible("corp:dba")))
	dep.refuseWith("eligibility-removed", alice.requests())
	dep.accept(dep.signRevision(eligible("alice", "corp:dba")))
	dep.accept(alice.requests())
	dep.refuseWith("eligibility-removed", zoe.requests())
}

func TestRenewingExpiredEligibilityReinstatesUserRemovedInAccessReview(t *testing.T) {
	dep := newReviewedDeployment(t, 11)
	renew := func() {
		dep.accept(dep.signRevision(changeRole("db-admin", func(r *policy.Role) {
			r.Dated = []policy.Eligibility{{Who: "frank", Until: dep.now.Add(3600)}}
		})))
	}
	renew()
	dep.accept(dep.signAnswer("db-admin", "frank", false))
	dep.now += 60
	renew()
	dep.refuseWith("eligibility-removed", dep.signRequest("frank", "db-admin", "db1"))
	dep.now += 3600
	renew()
	dep.accept(dep.signRequest("frank", "db-admin", "db1"))
}

// Brokers of release 0.7.0 keep no answers in their state, and all brokers must agree after the rules are raised.
func TestAccessReviewAnswerGivenBeforeClusterUpgradeIsNotEnforced(t *testing.T) {
	dep := newReviewedDeployment(t, 10)
	dep.accept(dep.signRequest("alice", "db-admin", "db2"))
	dep.fileFor(dep.signAnswer("db-admin", "alice", false), "EligibilityReviewed")
	if data, err := EncodeState(dep.state); err != nil || bytes.Contains(data, []byte("rejections")) {
		t.Errorf("the snapshot has a field that release 0.7.0 cannot read: %v", err)
	}
	dep.accept(dep.signRulesRaise("dave", 11))
	dep.openGrant()

	dep.accept(dep.signAnswer("db-admin", "alice", false))
	dep.refuseWith("eligibility-removed", dep.signRequest("alice", "db-admin", "db1"))
}
