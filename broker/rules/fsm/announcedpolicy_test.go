package fsm

import (
	"reflect"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// newDeploymentWithCustodians returns a deployment with three custodians, two of whom must sign.
func newDeploymentWithCustodians(t tester) *deployment {
	t.Helper()
	dep := newDeployment(t)
	dep.accept(dep.signRevision(addCustodians))
	return dep
}

func addCustodians(doc *policy.Document) {
	doc.Breakglass = &policy.Breakglass{Needed: 2, Longest: policy.BreakglassLongest, Delay: policy.BreakglassDelay,
		Custodians: map[policy.CustodianName]statement.Key{
			"c1": publicKeyOf("c1"),
			"c2": publicKeyOf("c2"),
			"c3": publicKeyOf("c3"),
		}}
}

// addAnnouncedRevision has custodians sign two revisions instead of the stewards. The first takes effect after its
// delay, and the second is left waiting.
func addAnnouncedRevision(t *testing.T, dep *deployment) {
	dep.accept(dep.signRevision(addCustodians))
	dep.accept(dep.signRevisionByCustodians("c1", "c2"))
	dep.now += 3600
	wantKinds(t, dep.tick().Events[:1], "PolicyAdopted")
	dep.accept(dep.signRevisionByCustodians("c3", "c2"))
}

// signRevisionByCustodians returns a revision that custodians sign instead of the steward dave. It makes carol the
// steward, and removes alice from the engineers.
func (dep *deployment) signRevisionByCustodians(custodians ...string) statement.Proof {
	dep.t.Helper()
	return signPolicy(dep.t, dep.draftRevision(func(doc *policy.Document) {
		doc.Stewards.People = []statement.Person{"carol"}
		doc.Groups["engineers"] = []statement.Person{"erin"}
	}), custodians...)
}

func TestCustodianRevisionIsAnnouncedAndAdoptedAfterDelay(t *testing.T) {
	dep := newDeploymentWithCustodians(t)
	live := dep.openGrant()
	rescue := dep.signRevisionByCustodians("c1", "c3")
	filed := dep.now
	d, err := dep.file(rescue)
	if err != nil {
		t.Fatal(err)
	}
	wantKinds(t, d.Events, "PolicyAnnounced")
	announced, is := dep.state.Announced()
	if !is || announced.Revision != 3 || announced.From != filed.Add(3600) || dep.state.Chain().Ref().Revision != 2 {
		t.Fatalf("%+v, at revision %d", announced, dep.state.Chain().Ref().Revision)
	}
	dep.now += 1700
	if again := dep.accept(rescue); again.Index != announced.Index {
		t.Errorf("filed again: %+v", again)
	}
	if dep.state.announcedIsDue(announced.From - 1) {
		t.Error("it counts before the delay is over")
	}
	restored, err := DecodeState(encodedState(t, dep.state))
	if err != nil || restored.Digest() != dep.state.Digest() {
		t.Fatalf("the state from a snapshot lacks the announced policy: %v", err)
	}
	dep.now = announced.From
	if !dep.state.Due(dep.now) {
		t.Fatal("nothing is due once the delay is over")
	}
	wantKinds(t, dep.tick().Events, "PolicyAdopted") // alice's grant lapsed at 1800
	wantKinds(t, dep.tick().Events, "GrantLapsed")
	if _, still := dep.state.Announced(); still || dep.state.Chain().Ref().Revision != 3 || dep.state.Due(dep.now) {
		t.Error("it is announced still")
	}
	if again := dep.accept(rescue); again.Index == announced.Index {
		t.Errorf("the outcome is still the announcement: %+v", again)
	}
	dep.refuse(broker.Denied, dep.signRevision(func(doc *policy.Document) {})) // dave, who is found again
	dep.accept(signPolicy(t, dep.draftRevision(func(doc *policy.Document) {}), "carol"))
	if dep.requestOf(live).Grant == nil {
		t.Error("the grant is forgotten")
	}
}

func TestACustodiansRevisionEndsGrantsThatItDoesNotAllow(t *testing.T) {
	dep := newDeploymentWithCustodians(t)
	dep.accept(dep.signRevisionByCustodians("c1", "c2"))
	dep.now += 3500
	live := dep.openGrant()
	dep.now += 100
	wantKinds(t, dep.tick().Events, "PolicyAdopted", "GrantRevoked")
	if dep.requestOf(live).Grant.Ended == nil {
		t.Error("it lives")
	}
}

func TestStewardRevisionCancelsPendingCustodianRevision(t *testing.T) {
	dep := newDeploymentWithCustodians(t)
	rescue := dep.signRevisionByCustodians("c1", "c2")
	dep.accept(rescue)
	dep.now += 3599
	d, err := dep.file(dep.signRevision(func(doc *policy.Document) {
		doc.Auditors = []statement.Person{"frank", "gwen"}
	}))
	if err != nil {
		t.Fatal(err)
	}
	wantKinds(t, d.Events, "PolicyAdopted")
	dep.now += 3600
	wantKinds(t, dep.tick().Events)
	dep.refuse(broker.Conflict, rescue)
	if dep.state.forked != 0 || dep.state.Chain().Ref().Revision != 3 ||
		!dep.state.Chain().Current().Steward("dave") {
		t.Errorf("forked %d, at revision %d", dep.state.forked, dep.state.Chain().Ref().Revision)
	}
	dep.openGrant()
}

// Lost steward keys that turn up later stop nothing.
func TestThreat_LostStewardKeysCannotForkPolicyAfterCustodianRecovery(t *testing.T) {
	dep := newDeploymentWithCustodians(t)
	late := dep.signRevision(func(doc *policy.Document) { doc.Operators = []statement.Person{"mallory"} })
	dep.accept(dep.signRevisionByCustodians("c1", "c2"))
	dep.now += 3600
	dep.tick()
	dep.refuse(broker.Conflict, late)
	if dep.state.forked != 0 {
		t.Error("the lost keys forked the policy")
	}
	p := dep.signRequest("erin", "db-admin", "db1")
	dep.accept(p)
	dep.accept(dep.signApproval("bob", p))
}

func TestOnlyOneCustodianRevisionCanBePendingAtOnce(t *testing.T) {
	dep := newDeploymentWithCustodians(t)
	other := signPolicy(t, dep.draftRevision(func(doc *policy.Document) {
		doc.Stewards.People = []statement.Person{"mallory"}
	}),
		"c2", "c3")
	dep.accept(dep.signRevisionByCustodians("c1", "c2"))
	dep.refuse(broker.Conflict, other)
	dep.now += 3600
	dep.tick()
	if !dep.state.Chain().Current().Steward("carol") {
		t.Error("another revision is in force")
	}
	dep.refuse(broker.Conflict, other)
}

// Such a revision is not announced.
func TestThreat_CustodianRevisionWithoutVotingBrokerIsRefused(t *testing.T) {
	dep := newDeploymentWithCustodians(t)
	elsewhere := func(doc *policy.Document) {
		doc.Brokers = map[statement.BrokerName]policy.Broker{
			"b9": {
				Address:  "b9:7443",
				Identity: publicKeyOf("b9 identity"),
				CA:       publicKeyOf("b9 ca"),
				Log:      publicKeyOf("b9 log"),
			},
		}
	}
	dep.refuse(broker.Denied, signPolicy(t, dep.draftRevision(elsewhere), "c1", "c2"))
	if _, is := dep.state.Announced(); is {
		t.Error("it is announced")
	}
}

// A restore sets the time anew, so the custodians file their revision again.
func TestRestoreDiscardsPendingCustodianRevision(t *testing.T) {
	dep := newDeploymentWithCustodians(t)
	rescue := dep.signRevisionByCustodians("c1", "c2")
	dep.accept(rescue)
	dep.now += 60
	dep.accept(dep.sign(dep.draftRestore("dave"), key("dave"), key("c1"), key("c2")))
	if _, is := dep.state.Announced(); is {
		t.Fatal("it is announced still")
	}
	dep.now += 60
	dep.accept(rescue)
	if announced, _ := dep.state.Announced(); announced.From != dep.now.Add(3600) {
		t.Errorf("%+v", announced)
	}
}

// Where the policy has custodians, an operator's key alone cannot take the cluster back to an old record.
func TestThreat_ARestoreNeedsCustodians(t *testing.T) {
	for what, test := range map[string]struct {
		signers []string
		taken   bool
	}{
		"the operator alone":               {[]string{"dave"}, false},
		"one custodian too few":            {[]string{"dave", "c2"}, false},
		"two custodians":                   {[]string{"dave", "c3", "c1"}, true},
		"all custodians":                   {[]string{"dave", "c3", "c1", "c2"}, true},
		"a steward in place of one":        {[]string{"dave", "c3", "bob"}, false},
		"enough, and somebody else beside": {[]string{"dave", "c3", "c1", "mallory"}, false},
		"custodians without an operator":   {[]string{"c1", "c2"}, false},
		"an auditor and custodians":        {[]string{"frank", "c1", "c2"}, false},
	} {
		t.Run(what, func(t *testing.T) {
			dep := newDeploymentWithCustodians(t)
			var signers []ssh.Signer
			for _, name := range test.signers {
				signers = append(signers, key(name))
			}
			p := dep.sign(dep.draftRestore("dave"), signers...)
			if !test.taken {
				dep.refuse(broker.Denied, p)
				return
			}
			dep.accept(p)
			dep.accept(dep.signRevision(func(doc *policy.Document) { doc.Auditors = []statement.Person{"gwen"} }))
			if _, err := broker.CheckRestore(dep.state.Chain(), p); err != nil {
				t.Errorf("once accepted, it must stay valid: %v", err)
			}
		})
	}
	dep := newDeployment(t)
	dep.refuse(broker.Denied, dep.sign(dep.draftRestore("dave"), key("dave"), key("c1"))) // nobody is a custodian
}

func encodedState(t tester, s *State) []byte {
	t.Helper()
	data, err := EncodeState(s)
	if err != nil {
		t.Fatalf("%v", err)
	}
	return data
}

// A deployment may be founded on a chain in which custodians once replaced the stewards. Their delay is over.
func TestNewDeploymentAdoptsEarlierRevisionsByCustodiansWithoutDelay(t *testing.T) {
	old := newDeploymentWithCustodians(t)
	old.accept(old.signRevisionByCustodians("c1", "c2"))
	old.now += 3600
	old.tick()
	proofs := old.state.Chain().Proofs()
	dep := &deployment{t: t, state: NewState(), now: startTime}
	dep.accept(proofs[0], func(c *Command) { c.Founding = 3 })
	dep.accept(proofs[1])
	dep.accept(proofs[2])
	if revision := dep.state.Chain().Ref().Revision; revision != 3 {
		t.Errorf("at revision %d", revision)
	}
}

func TestADelayedRevisionKeepsTheSignaturesThatWereAnnounced(t *testing.T) {
	dep := newDeploymentWithCustodians(t)
	announced := dep.signRevisionByCustodians("c1", "c2")
	again := dep.signRevisionByCustodians("c2", "c3")
	dep.accept(announced)
	dep.now += 3600

	d, err := dep.decideOnly(dep.command(again))
	if err != nil {
		t.Fatal(err)
	}
	wantKinds(t, d.Events, "PolicyAdopted")
	d.Evolve(dep.state, d.Events[0])
	if !reflect.DeepEqual(dep.state.Chain().Proof(3), announced) {
		t.Error("the state has other signatures than the audit log")
	}
}
