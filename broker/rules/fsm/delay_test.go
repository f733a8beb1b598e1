package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// newDeploymentWithDelay returns a deployment in which two of the stewards carol, dave and frank must sign, and
// revisions wait for ten minutes.
func newDeploymentWithDelay(t *testing.T) *deployment {
	dep := newDeployment(t)
	dep.accept(dep.signRevision(func(doc *policy.Document) {
		addCustodians(doc)
		doc.Stewards = policy.Stewards{Threshold: 2, People: []statement.Person{"carol", "dave", "frank"}, Delay: 600}
	}))
	return dep
}

func addAuditor(name statement.Person) func(*policy.Document) {
	return func(doc *policy.Document) { doc.Auditors = []statement.Person{name} }
}

func TestRevisionDelayStartsAtLastRequiredStewardSignature(t *testing.T) {
	dep := newDeploymentWithDelay(t)
	doc := dep.draftRevision(addAuditor("bob"))
	dep.accept(signPolicy(t, doc, "dave"))
	dep.now += 1000
	dep.accept(signPolicy(t, doc, "carol"))
	announcedAt := dep.now
	dep.accept(signPolicy(t, doc, "dave")) // a repetition
	if _, waits := dep.state.Proposal(dep.now); waits {
		t.Error("it still waits for signatures")
	}
	dep.refuse(broker.Conflict, signPolicy(t, dep.draftRevision(addAuditor("erin")), "dave", "carol"))
	if restored, err := DecodeState(encodedState(t, dep.state)); err != nil || restored.Digest() != dep.state.Digest() {
		t.Fatalf("a snapshot lacks the waiting revision: %v", err)
	}
	dep.now += 599
	wantKinds(t, dep.tick().Events)
	dep.now++
	events := dep.tick().Events
	wantKinds(t, events, "PolicyAdopted")
	if adopted := events[0].(*event.PolicyAdopted); adopted.Announced != announcedAt || !dep.state.Chain().Current().Auditor("bob") {
		t.Errorf("%+v", adopted)
	}
}

func TestCancelledOrSupersededRevisionNeverTakesEffect(t *testing.T) {
	for _, stoppedBy := range []statement.Person{"frank", ""} {
		dep := newDeploymentWithDelay(t)
		waiting := signPolicy(t, dep.draftRevision(addAuditor("bob")), "dave", "carol")
		dep.accept(waiting)
		other := signPolicy(t, dep.state.Chain().Stop(waiting.Hash()), "frank")
		if stoppedBy == "" {
			other = signPolicy(t, dep.draftRevision(func(doc *policy.Document) { doc.Groups["engineers"] = []statement.Person{"alice"} }), "dave", "carol")
		}
		d, err := dep.file(other)
		if err != nil {
			t.Fatal(err)
		}
		wantKinds(t, d.Events, "PolicyAdopted")
		if adopted := d.Events[0].(*event.PolicyAdopted); adopted.StoppedBy != stoppedBy || adopted.Overtakes != (stoppedBy == "") {
			t.Errorf("%+v", adopted)
		}
		dep.now += 600
		wantKinds(t, dep.tick().Events)
		dep.refuse(broker.Conflict, waiting)
		dep.openGrant() // the policy has not forked
	}
}
