package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// threeStewards makes dave, frank and gwen stewards, of whom threshold must sign. dave has two keys.
func threeStewards(threshold int) func(*policy.Document) {
	return func(doc *policy.Document) {
		dave := doc.People["dave"]
		dave.Keys = append([]statement.Key{publicKeyOf("dave 2")}, dave.Keys...)
		doc.People["dave"] = dave
		doc.Stewards = policy.Stewards{Threshold: threshold, People: []statement.Person{"dave", "frank", "gwen"}}
	}
}

func newDeploymentWithStewards(t *testing.T, threshold int) *deployment {
	dep := newDeployment(t)
	dep.accept(dep.signRevision(threeStewards(threshold)))
	return dep
}

// draftRenewed drafts the next revision, which expires in the given number of days. Tests vary that to get different
// revisions.
func (dep *deployment) draftRenewed(days statement.Seconds) policy.Document {
	doc := dep.draftRevision(func(*policy.Document) {})
	doc.Expires = dep.now.Add(days * statement.Day)
	return doc
}

// fileFor files a message, and checks that it produces exactly these kinds of event.
func (dep *deployment) fileFor(p statement.Proof, want ...broker.EventKind) []event.Event {
	dep.t.Helper()
	d, err := dep.file(p)
	if err != nil {
		dep.t.Fatalf("refused: %v", err)
	}
	wantKinds(dep.t, d.Events, want...)
	return d.Events
}

func (dep *deployment) proposalWaits() bool {
	_, waits := dep.state.Proposal(dep.now)
	return waits
}

// addProposals has one revision withdrawn, and leaves another waiting with two of three signatures.
func addProposals(t *testing.T, dep *deployment) {
	dep.accept(signPolicy(t, dep.draftRevision(threeStewards(3)), "carol"))
	withdrawn := signPolicy(t, dep.draftRenewed(30), "dave")
	dep.fileFor(withdrawn, "RevisionProposed")
	dep.fileFor(dep.signDenial("dave", withdrawn), "RevisionDeclined")
	dep.fileFor(signPolicy(t, dep.draftRenewed(31), "dave"), "RevisionProposed")
	dep.fileFor(signPolicy(t, dep.draftRenewed(31), "gwen"), "RevisionSigned")
}

func TestAProposalCollectsSignaturesUntilItIsAdopted(t *testing.T) {
	dep := newDeploymentWithStewards(t, 3)
	dep.now = dep.state.Chain().Current().Expires + 1 // an expired policy is renewed this way too
	next := dep.draftRenewed(90)
	first := dep.fileFor(signPolicy(t, next, "dave"), "RevisionProposed")[0]
	if again := dep.accept(signPolicy(t, next, "dave")); again.Index != first.Head().Index {
		t.Errorf("filed again: %+v", again)
	}
	dep.fileFor(signPolicy(t, next, "dave 2")) // dave counts once
	dep.fileFor(signPolicy(t, next, "dave", "frank"), "RevisionSigned")
	if restored := dep.fromSnapshot(); restored.Digest() != dep.state.Digest() {
		t.Fatal("a snapshot has another digest")
	} else {
		dep.state = restored
	}
	dep.fileFor(signPolicy(t, next, "dave", "gwen"), "PolicyAdopted") // gwen has not seen frank's signature
	if dep.state.Chain().Ref().Revision != 3 || dep.proposalWaits() || len(dep.state.proposals) > 0 {
		t.Errorf("revision %d, proposals %+v", dep.state.Chain().Ref().Revision, dep.state.proposals)
	}
}

func TestOnlyACurrentStewardMayProposeARevision(t *testing.T) {
	dep := newDeploymentUnder(t, 5)
	dep.accept(dep.signRevision(func(doc *policy.Document) {
		threeStewards(2)(doc)
		addCustodians(doc)
	}))
	next := dep.draftRenewed(30)
	dep.refuse(broker.Denied, signPolicy(t, next, "dave"))
	dep.accept(dep.signRulesRaise("dave", 6))
	before := len(dep.events)
	for _, signers := range [][]string{{"alice"}, {"dave", "alice"}, {"c1"}} {
		dep.refuse(broker.Denied, signPolicy(t, next, signers...))
	}
	if len(dep.events) != before {
		t.Errorf("refused proposals left %d events", len(dep.events)-before)
	}
	dep.accept(dep.signBlock("dave", "frank", false))
	dep.refuse(broker.Denied, signPolicy(t, next, "frank"))
	dep.fileFor(signPolicy(t, next, "gwen"), "RevisionProposed")
	dep.refuse(broker.Denied, signPolicy(t, next, "frank"))
	dep.fileFor(signPolicy(t, next, "c1"), "RevisionSigned")
	dep.fileFor(signPolicy(t, next, "c2"), "PolicyAnnounced")
	dep.fileFor(signPolicy(t, next, "dave"), "PolicyAdopted")
}

func TestEndedPolicyProposalCannotBeResubmitted(t *testing.T) {
	for how, end := range map[string]func(*deployment, statement.Proof){
		"withdrawn": func(dep *deployment, p statement.Proof) {
			if !dep.fileFor(dep.signDenial("dave", p), "RevisionDeclined")[0].(*event.RevisionDeclined).Withdrawn {
				t.Error("the proposer's denial is no withdrawal")
			}
		},
		"declined": func(dep *deployment, p statement.Proof) { dep.fileFor(dep.signDenial("gwen", p), "RevisionDeclined") },
		"lapsed":   func(dep *deployment, _ statement.Proof) { dep.now = dep.now.Add(proposalLife) },
		"restored": func(dep *deployment, _ statement.Proof) { dep.accept(dep.sign(dep.draftRestore("dave"), key("dave"))) },
	} {
		t.Run(how, func(t *testing.T) {
			dep := newDeploymentWithStewards(t, 2)
			first := dep.draftRenewed(30)
			other := dep.draftRenewed(31)
			p := signPolicy(t, first, "dave")
			dep.accept(p)
			dep.refuse(broker.Conflict, signPolicy(t, other, "frank")) // one waits at a time
			dep.refuse(broker.Missing, dep.signDenial("alice", p))
			dep.refuse(broker.Missing, dep.signApproval("frank", p))
			end(dep, p)
			if dep.proposalWaits() {
				t.Fatal("it still waits")
			}
			dep.refuse(broker.Conflict, p)
			dep.refuse(broker.Conflict, signPolicy(t, first, "frank"))
			dep.fileFor(signPolicy(t, other, "frank"), "RevisionProposed")
			if dep.state.proposals[0].Proof != nil {
				t.Error("the state holds the bytes of two revisions")
			}
		})
	}
}

func TestAdoptingAnotherRevisionCancelsPendingProposal(t *testing.T) {
	dep := newDeploymentUnder(t, feature.RefusingPolicyRaces-1) // which record a fork
	dep.accept(dep.signRevision(threeStewards(2)))
	slow := dep.draftRenewed(30)
	dep.accept(signPolicy(t, slow, "dave"))
	dep.fileFor(signPolicy(t, dep.draftRenewed(31), "frank", "gwen"), "PolicyAdopted")
	if dep.proposalWaits() {
		t.Error("it still waits")
	}
	dep.refuse(broker.Denied, signPolicy(t, slow, "frank"))
	if dep.state.forked != 0 {
		t.Error("brokers joined the signatures of an overtaken revision")
	}
	dep.refuse(broker.Conflict, signPolicy(t, slow, "dave", "frank"))
	if dep.state.forked != 3 {
		t.Error("a fork is not recorded because its revision was proposed before")
	}
}

func TestOneStewardsProposalsAreBounded(t *testing.T) {
	dep := newDeploymentWithStewards(t, 2)
	for days := range statement.Seconds(maxProposals) {
		p := signPolicy(t, dep.draftRenewed(30+days), "dave")
		dep.accept(p)
		dep.accept(dep.signDenial("dave", p))
	}
	next := dep.draftRenewed(90)
	dep.refuse(broker.Conflict, signPolicy(t, next, "dave"))
	dep.fileFor(signPolicy(t, next, "frank"), "RevisionProposed")
	dep.fileFor(signPolicy(t, next, "dave"), "PolicyAdopted")
	dep.fileFor(signPolicy(t, dep.draftRenewed(91), "dave"), "RevisionProposed")
}
