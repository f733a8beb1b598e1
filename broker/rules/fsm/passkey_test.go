package fsm

import (
	"fmt"
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// newWithPasskeys returns a deployment in which bob, carol and gwen can approve db-admin. The first number is how many
// approvals a request requires, and the second is how many of them may come from passkeys.
func newWithPasskeys(t *testing.T, needs, takes int) *deployment {
	dep := newDeploymentUnder(t, 6)
	dep.accept(dep.signRevision(func(doc *policy.Document) {
		brokertest.AddPasskeys(doc, "bob", "carol", "gwen", "dave")
		changeRole("db-admin", func(r *policy.Role) {
			r.Approvals = policy.Approvals{Count: needs, From: []policy.Name{"bob", "carol", "gwen"}}
			r.Passkeys = takes
		})(doc)
	}))
	return dep
}

func (dep *deployment) tap(person statement.Person, verdict statement.Verdict, request statement.Proof) statement.Proof {
	return dep.sign(dep.draftDecision(person, verdict, request), brokertest.Passkey(person))
}

// requestAndTap files a request for db-admin, and an approval from each user's passkey.
func (dep *deployment) requestAndTap(people ...statement.Person) statement.Proof {
	dep.t.Helper()
	request := dep.signRequest("alice", "db-admin", "db1")
	dep.accept(request)
	for _, person := range people {
		dep.accept(dep.tap(person, statement.Approve, request))
	}
	return request
}

func (dep *deployment) wantNeeds(request statement.Proof, want string) {
	dep.t.Helper()
	r := dep.requestOf(request)
	brokers := dep.state.Needs(r.ID, dep.now)
	everybody := broker.Needs(dep.state.Chain(), r.Dossier, dep.now)
	if fmt.Sprint(brokers) != want || fmt.Sprint(everybody) != want {
		dep.t.Fatalf("brokers say that it needs %v, and its dossier %v; want %s", brokers, everybody, want)
	}
}

func (dep *deployment) signPasskeyBlock(of statement.Person) statement.Proof {
	return dep.sign(statement.Block{Head: dep.head(statement.KindBlock, "dave"), Of: of, Why: "the phone is gone",
		Keys: []statement.Key{brokertest.Passkey(of).Key()}}, key("dave"))
}

func TestApproverCanStillUseSSHKeyOnceRoleAcceptsNoMorePasskeys(t *testing.T) {
	dep := newWithPasskeys(t, 2, 1)
	request := dep.requestAndTap("bob")
	dep.reload()
	dep.refuseWith("decision-filed", dep.signApproval("bob", request))
	if !dep.refuseWith("passkeys-used-up", dep.tap("carol", statement.Approve, request)) {
		t.Error("the refusal is not in the record")
	}
	dep.wantNeeds(request, "[1 of carol, gwen]")
	dep.fileFor(dep.signApproval("carol", request), "DecisionFiled", "RequestApproved", "GrantOpened", "CertificateIssued")
}

func TestPasskeyCanDenyAndRevokeEvenIfRoleForbidsPasskeyApproval(t *testing.T) {
	dep := newWithPasskeys(t, 1, 0)
	request := dep.requestAndTap()
	dep.refuseWith("passkey-not-taken", dep.tap("bob", statement.Approve, request))
	dep.fileFor(dep.tap("bob", statement.Deny, request), "DecisionFiled", "RequestDenied")
	dep.fileFor(dep.sign(statement.End{Head: dep.head(statement.KindEnd, "carol"), How: statement.Revoke,
		Grant: grantOf(dep.openGrant())}, brokertest.Passkey("carol")), "GrantRevoked")
}

func TestRevisionThatRestrictsPasskeysInvalidatesTheirApprovals(t *testing.T) {
	takes := func(n int) func(*policy.Document) {
		return changeRole("db-admin", func(r *policy.Role) { r.Passkeys = n })
	}
	for what, c := range map[string]struct {
		change func(*policy.Document)
		needs  string
	}{
		"a lower number": {takes(1), "[2 of carol, gwen]"},
		"none":           {takes(0), "[3 of bob, carol, gwen]"},
		"another port":   {func(doc *policy.Document) { doc.Page += ":8443" }, "[3 of bob, carol, gwen]"},
		"a removed passkey": {func(doc *policy.Document) {
			doc.People["carol"] = policy.PersonEntry{Keys: doc.People["carol"].Keys, Account: "carol"}
		}, "[2 of carol, gwen]"},
	} {
		t.Run(what, func(t *testing.T) {
			dep := newWithPasskeys(t, 3, 2)
			dep.accept(dep.signApproval("gwen", dep.requestAndTap("bob", "carol")))
			dep.now++
			pending := dep.requestAndTap("bob", "carol")
			dep.fileFor(dep.signRevision(c.change), "PolicyAdopted", "GrantRevoked")
			dep.reload()
			dep.wantNeeds(pending, c.needs)
			for _, person := range dep.state.Needs(dep.requestOf(pending).ID, dep.now)[0].From {
				if len(dep.state.Inbox(Signer{Person: person}, dep.now)) != 1 {
					t.Errorf("it is not in the inbox of %s", person)
				}
				dep.accept(dep.signApproval(person, pending))
			}
			if dep.requestOf(pending).Grant == nil {
				t.Error("the SSH keys opened nothing")
			}
		})
	}
}

func TestPasskeyLimitAlsoAppliesToApprovalsThatAWebhookRequires(t *testing.T) {
	dep := newWithPasskeys(t, 2, 2)
	request := dep.requestAndTap("bob", "carol")
	dep.accept(dep.signRevision(changeRole("db-admin", func(r *policy.Role) {
		r.Approvals.Count = 1
		r.Passkeys = 1
	})))
	checked, err := broker.CheckDossier(dep.state.Chain(), dep.requestOf(request).Dossier)
	if err != nil || checked.Missing() != 0 || checked.HasExtra(1, dep.now) || len(checked.ExtraNeeds(1, dep.now)) != 1 {
		t.Errorf("two taps count as two approvals: %v", err)
	}
}

func TestBlockingPasskeyRevokesGrantsThatItApproved(t *testing.T) {
	dep := newWithPasskeys(t, 1, 1)
	bySSHKey := dep.openGrant()
	dep.now++
	dep.requestAndTap("bob")
	dep.fileFor(dep.signPasskeyBlock("bob"), "KeysBlocked", "GrantRevoked")
	dep.reload()
	dep.now++
	request := dep.requestAndTap()
	dep.refuseWith("key-blocked", dep.tap("bob", statement.Approve, request))
	dep.accept(dep.signApproval("bob", request))
	if r := dep.requestOf(bySSHKey); !r.live(dep.now) {
		t.Error("the block ended what bob's SSH key approved")
	}
}

// A broker of release 0.2.0 cannot read these, and records nothing of them.
func TestPasskeysAreRefusedAndNotLoggedUnderOldRules(t *testing.T) {
	dep := newDeploymentUnder(t, 5)
	request := dep.requestAndTap()
	for _, p := range []statement.Proof{dep.tap("bob", statement.Deny, request), dep.signPasskeyBlock("bob"),
		dep.signRevision(func(doc *policy.Document) { brokertest.AddPasskeys(doc, "bob") })} {
		if d, err := dep.file(p); err == nil || len(d.Events) > 0 {
			t.Errorf("%v, with the events %v", err, kinds(d.Events))
		}
	}
}

func TestThreat_PasskeyCannotDeclinePolicyProposal(t *testing.T) {
	dep := newWithPasskeys(t, 1, 0)
	dep.accept(dep.signRevision(threeStewards(2)))
	proposed := signPolicy(t, dep.draftRenewed(30), "frank")
	dep.fileFor(proposed, "RevisionProposed")
	if d, _ := dep.file(dep.tap("dave", statement.Deny, proposed)); !dep.proposalWaits() ||
		!slices.Contains(kinds(d.Events), "StatementRefused") {
		t.Errorf("a steward's tap gave %v", kinds(d.Events))
	}
}
