package fsm

import (
	"fmt"
	"reflect"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// newBlocker is like newDirectory, and adds mallory as a blocker. dave is the steward and gwen is a custodian. The only
// operator is erin, who needs an approval for that role.
func newBlocker(t *testing.T) *deployment {
	dep := newDirectory(t, nil)
	dep.accept(dep.signRevision(func(doc *policy.Document) {
		brokertest.WithAdminRoles(doc)
		brokertest.WithBlocker(doc)
		doc.Breakglass = &policy.Breakglass{Needed: 1, Longest: 3600, Delay: 3600,
			Custodians: map[policy.CustodianName]statement.Key{"gwen": publicKeyOf("safe")}}
	}))
	return dep
}

func TestABlockerEndsTheGrantsOfLeavers(t *testing.T) {
	dep := newBlocker(t)
	listed := dep.openGrant()
	sso := dep.grantOps(dep.join("zoe", "dba").requests())
	dep.accept(dep.signBlock("mallory", "alice", false))
	// The directory may rename a user as it disables them: https://github.com/fleetdm/fleet/pull/49560
	dep.accept(dep.signSubjectBlock("mallory", "deleted-zoe@corp", "id-zoe", false))
	if dep.requestOf(listed).live(dep.now) || dep.requestOf(sso).live(dep.now) {
		t.Error("a leaver's grant continues")
	}
	dep.accept(dep.signSubjectBlock("mallory", "yann@corp", "id-yann", false))
	dep.refuseWith("subject-blocked", dep.join("yann", "dba").requests())
}

// A directory sync that disables the admins: https://github.com/grokability/snipe-it/issues/6480
func TestThreat_ABlockerCannotLockOutTheAdmins(t *testing.T) {
	dep := newBlocker(t)
	for _, admin := range []statement.Person{"dave", "gwen"} {
		dep.refuseWith("blocker-protected", dep.signBlock("mallory", admin, false))
		dep.refuseWith("blocker-protected", dep.signSubjectBlock("mallory", "zoe@corp", "id-"+string(admin), false))
		dep.refuseWith("blocker-protected", dep.signSubjectBlock("mallory", admin, "id-zoe", false))
	}
	asAlices := func(name string) statement.Proof {
		return dep.sign(statement.Block{Head: dep.head(statement.KindBlock, "mallory"), Of: "alice",
			Keys: []statement.Key{publicKeyOf(name)}, Why: "spite"}, key("mallory"))
	}
	dep.refuseWith("block-foreign-key", asAlices("dave"))
	dep.refuseWith("block-custodian", asAlices("safe"))
	dep.refuseWith("blocker-workload", dep.signSubjectBlock("mallory", "deploy", "", false))

	victims := []statement.Person{"erin", "bob", "carol"} // the operator and her approvers
	for _, user := range victims {
		dep.accept(dep.signBlock("mallory", user, false))
		dep.accept(dep.signSubjectBlock("mallory", user, "id-"+string(user), false))
	}
	dep.accept(dep.signBlock("dave", "mallory", false))
	for _, user := range victims {
		dep.accept(dep.signBlock("dave", user, true))
		dep.accept(dep.signSubjectBlock("dave", user, "id-"+string(user), true))
		dep.refuseWith("key-blocked", dep.signBlock("mallory", user, false))
	}
	dep.openGrant()
}

func TestRepeatedBlocksDoNotCountTowardBlockersHourlyLimit(t *testing.T) {
	dep := newBlocker(t)
	leaver := func(by statement.Person, n int) statement.Proof {
		return dep.signSubjectBlock(by, "same-label@corp", fmt.Sprint("id-", n), false)
	}
	dep.accept(leaver("dave", -1))
	dep.accept(dep.signBlock("dave", "carol", false))
	for n := range MaxBlockedPerHour - 1 {
		dep.accept(leaver("mallory", n))
		dep.accept(leaver("mallory", n))
	}
	dep.accept(dep.signSubjectBlock("mallory", "alice", "id-alice", false))
	dep.accept(dep.signBlock("mallory", "alice", false)) // the same user
	dep.reload()
	dep.now += 3599
	if !dep.refuseWith("blocker-limit", leaver("mallory", 100)) {
		t.Error("the refusal is not in the audit log")
	}
	dep.refuseWith("blocker-limit", dep.signBlock("mallory", "bob", false))
	dep.accept(dep.signBlock("mallory", "carol", false))
	repeated, _ := dep.file(leaver("mallory", -1))
	wantKinds(t, repeated.Events, "SubjectBlocked")
	dep.accept(leaver("dave", 101))
	dep.now++
	dep.accept(leaver("mallory", 100))
}

// The golden history has every kind of event, and so every kind of message that brokers take.
func TestThreat_ABlockerCanSignNothingButBlocks(t *testing.T) {
	dep := newBlocker(t)
	tried := map[statement.Kind]bool{}
	for _, e := range everyKind(t).events {
		proof, _ := event.ProofOf(e)
		o, err := statement.Open(proof)
		if _, isRestore := e.(*event.EpochBegun); err != nil || isRestore || o.Body.Header().Person == "" {
			continue
		}
		kind := o.Body.Header().Kind
		body := reflect.New(reflect.TypeOf(o.Body)).Elem()
		if tried[kind] {
			continue
		}
		body.Set(reflect.ValueOf(o.Body))
		body.FieldByName("Head").Set(reflect.ValueOf(dep.head(kind, "mallory")))
		if lift := body.FieldByName("Lift"); lift.IsValid() {
			lift.SetBool(true)
		}
		dep.refuseWith("blocker-only-blocks", dep.sign(body.Interface().(statement.Body), key("mallory")))
		tried[kind] = true
	}
	if len(tried) < 16 {
		t.Errorf("tried only %v", tried)
	}
	for what, proof := range map[string]statement.Proof{
		"a revision":   signPolicy(t, dep.draftRevision(func(*policy.Document) {}), "mallory"),
		"a restore":    dep.sign(dep.draftRestore("mallory"), key("mallory"), key("safe")),
		"a host token": dep.signEnrolmentWith("db7", "db7", dep.signToken("db7", "db", "mallory")),
	} {
		if _, err := dep.file(proof); err == nil {
			t.Errorf("a blocker can sign %s", what)
		}
	}
}
