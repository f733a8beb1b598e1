package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// signSubjectBlock signs a block of an SSO subject at corp. If subject is empty, it is a block of a workload identity.
func (dep *deployment) signSubjectBlock(by, of statement.Person, subject string, lift bool) statement.Proof {
	dep.t.Helper()
	b := statement.SubjectBlock{Head: dep.head(statement.KindSubjectBlock, by), Of: of, Subject: subject, Lift: lift,
		Why: "left"}
	if subject != "" {
		b.Issuer = "corp"
	}
	return dep.sign(b, key(string(by)))
}

func TestBlockingSSOSubjectEndsItsRequestsAndGrantsUnderAnyName(t *testing.T) {
	dep := newDirectory(t, nil)
	zoe := dep.join("zoe", "dba")
	successor := dep.logInAs("zoe@corp", "id-another", "another", "dba")
	renamed := dep.logInAs("zoe.new@corp", "id-zoe", "desk", "dba")
	granted := dep.grantOps(zoe.requests())
	pending := renamed.requests()
	others := dep.grantOps(successor.requests())
	dep.accept(pending)
	dep.accept(dep.signSubjectBlock("dave", "zoe@corp", "id-zoe", false))
	dep.reload()
	if dep.requestOf(granted).Dossier.Ended == nil || dep.requestOf(pending).Dossier.Ended == nil {
		t.Error("her grant or her request goes on")
	}
	if !dep.requestOf(others).live(dep.now) {
		t.Error("her successor's grant has ended")
	}
	if !dep.refuseWith("subject-blocked", renamed.requests()) {
		t.Error("the attempt is not in the record")
	}
	dep.accept(dep.signSubjectBlock("dave", "zoe@corp", "id-zoe", true))
	dep.reload()
	dep.now++
	dep.accept(dep.join("zoe", "dba").requests())
	if dep.requestOf(granted).live(dep.now) {
		t.Error("the lift brings the grant back")
	}
}

func TestBlockingSSOSubjectInvalidatesItsApprovals(t *testing.T) {
	dep := newDirectory(t, nil)
	zoe := dep.join("zoe", "dba")
	granted := dep.grantOps(zoe.requests())
	extension := zoe.requests(func(r *statement.Request) { r.Extends = grantOf(granted) })
	pending := zoe.requests()
	dep.accept(extension)
	dep.accept(pending)
	dep.accept(dep.join("lena", "leads").approves(pending))
	dep.accept(dep.signSubjectBlock("dave", "lena@corp", "id-lena", false))
	dep.reload()
	if dep.requestOf(granted).live(dep.now) || dep.requestOf(extension).State != broker.StateExpired {
		t.Error("the grant that she approved goes on, or its extension")
	}
	if dep.accept(dep.signApproval("carol", pending)).Grant != "" {
		t.Fatal("her approval still counts")
	}
	if dep.accept(dep.join("leo", "leads").approves(pending)).Grant == "" {
		t.Error("the request does not open without her")
	}
}

func TestBlockingWorkloadIdentityStopsAllItsJobs(t *testing.T) {
	for name, subject := range map[string]string{"by its name": "", "by its jobs' subject": "repo:42"} {
		dep := newDirectory(t, nil)
		granted := dep.grantOps(dep.startJob("job 1").requests())
		dep.accept(dep.signSubjectBlock("dave", "deploy", subject, false))
		dep.refuseWith("subject-blocked", dep.startJob("job 2").requests())
		if dep.requestOf(granted).live(dep.now) {
			t.Errorf("%s: the grant goes on", name)
		}
	}
}

func TestBlockingSSOSubjectNeedsOperatorAndUnblockingNeedsSteward(t *testing.T) {
	dep := newDirectory(t, nil)
	dep.refuseWith("subject-block-not-operator", dep.signSubjectBlock("bob", "zoe@corp", "id-zoe", false))
	dep.refuseWith("machine-missing", dep.signSubjectBlock("dave", "alice", "", false))
	dep.refuseWith("subject-block-missing", dep.signSubjectBlock("dave", "zoe@corp", "id-zoe", true))
	for _, person := range []statement.Person{"alice", "dave"} {
		dep.accept(dep.signSubjectBlock("dave", person, "id-"+string(person), false))
	}
	dep.refuseWith("subject-block-not-steward", dep.signSubjectBlock("bob", "alice", "id-alice", true))
	dep.refuseWith("subject-block-not-steward", dep.signSubjectBlock("dave", "dave", "id-dave", true))
	dep.refuseWith("subject-block-missing", dep.signSubjectBlock("dave", "erin", "id-alice", true))
	dep.refuseWith("subject-blocked", dep.logInAs("alice", "id-alice", "alice", "dba").requests())
	dep.openGrant() // by her listed key alone

	old := newDeploymentUnder(t, 5)
	if old.refuseWith("rules-too-old", old.signSubjectBlock("dave", "zoe@corp", "id-zoe", false)) {
		t.Error("brokers of 0.2.0 get an event that they cannot read")
	}
}

func TestBlockedWorkloadIdentityCannotEnrolHosts(t *testing.T) {
	dep, cloud := newCloudPool(t)
	enrolment := func() statement.Proof {
		return dep.signEnrolmentWith("web-i-1", "i-1", dep.sign(dep.draftCloudToken(cloud, nil), key("vm")))
	}
	dep.accept(dep.signSubjectBlock("dave", "web-vm", "", false))
	dep.wantCode("subject-blocked", enrolment(), fromPool)
	dep.accept(dep.signSubjectBlock("dave", "web-vm", "", true))
	dep.now++
	dep.accept(enrolment(), fromPool)
}
