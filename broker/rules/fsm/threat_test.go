package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// This file tests the attacks in packaging/doc/dev/threat-model.md that the state machine stops, and that no other test
// covers.

func TestThreat_RequesterCannotSelfApproveThroughGroup(t *testing.T) {
	dep := newDeployment(t)
	dep.accept(dep.signRevision(func(doc *policy.Document) {
		doc.Groups["approvers"] = []statement.Person{"alice", "bob", "carol", "gwen"}
	}))
	p := dep.signRequest("alice", "db-admin", "db1")
	dep.accept(p)
	if needs := dep.state.Needs(dep.requestOf(p).ID, dep.now); needs[0].String() != "1 of bob, carol, gwen" {
		t.Errorf("needs %v", needs)
	}
	dep.refuse(broker.Denied, dep.signApproval("alice", p))
	dep.refuse(broker.Denied, dep.sign(dep.draftDecision("alice", statement.Approve, p), key("alice 2")))
	if _, err := broker.Prove(dep.chain, dep.dossier(p,
		dep.signApproval("alice", p))); broker.KindOf(err) != broker.Denied {
		t.Errorf("Prove accepted it: %v", err)
	}
}

func TestThreat_ZeroApprovalCountDoesNotBypassApproval(t *testing.T) {
	dep := newDeployment(t)
	doc := dep.draftRevision(changeRole("db-admin", func(r *policy.Role) {
		r.Approvals = policy.Approvals{From: []policy.Name{"approvers"}}
	}))
	if _, err := policy.Draft(doc); err == nil {
		t.Error("a role that needs 0 approvals without saying none passes the policy's check")
	}
	request := dep.draftRequest("alice", "db-admin", "db1")
	for name, approvals := range map[string]policy.Approvals{"nothing said": {},
		"count 0": {From: []policy.Name{"approvers"}}, "count -1": {Count: -1}} {
		if tally := broker.TallyApprovals(dep.chain.Current(), request, policy.Role{Approvals: approvals},
			nil); tally.Missing() != 1 {
			t.Errorf("%s: %d missing at use", name, tally.Missing())
		}
	}
}

// Approval, denial, withdrawal and expiry race. The first wins, and nothing undoes it.
func TestThreat_FirstOutcomeOfARequestIsFinal(t *testing.T) {
	moves := map[broker.RequestState]func(dep *deployment, p statement.Proof) error{
		broker.StateApproved: func(dep *deployment, p statement.Proof) error {
			_, err := dep.file(dep.signApproval("bob", p))
			return err
		},
		broker.StateDenied: func(dep *deployment, p statement.Proof) error {
			_, err := dep.file(dep.signDenial("carol", p))
			return err
		},
		broker.StateWithdrawn: func(dep *deployment, p statement.Proof) error {
			_, err := dep.file(dep.signEnd("alice", statement.Withdraw, p))
			return err
		},
		broker.StateExpired: func(dep *deployment, _ statement.Proof) error {
			dep.now += 3601
			dep.tick()
			return nil
		},
	}
	for first, move := range moves {
		for second, then := range moves {
			if first == second {
				continue
			}
			t.Run(string(first)+", then "+string(second), func(t *testing.T) {
				dep := newDeployment(t)
				p := dep.signRequest("alice", "db-admin", "db1")
				dep.accept(p)
				if err := move(dep, p); err != nil {
					t.Fatal(err)
				}
				if err := then(dep, p); err == nil && second != broker.StateExpired {
					t.Errorf("%s was taken after %s", second, first)
				}
				if got := dep.requestOf(p).State; got != first {
					t.Errorf("state %s, want %s", got, first)
				}
			})
		}
	}
}

func TestThreat_AnApprovalIsNotReusedForAnotherKey(t *testing.T) {
	cases := map[string]func(dep *deployment, p statement.Proof) statement.Proof{
		"by another person, for a key of their own": func(dep *deployment, p statement.Proof) statement.Proof {
			return dep.signCertificate("mallory", p, "mallory laptop")
		},
		"in the holder's name": func(dep *deployment, p statement.Proof) statement.Proof {
			return dep.sign(statement.Certificate{
				Head: dep.head(statement.KindCertificate, "alice"), Grant: string(broker.StemOf(p.Hash()).Grant()),
				Key: publicKeyOf("mallory laptop"),
			}, key("mallory"))
		},
		"after the revocation": func(dep *deployment, p statement.Proof) statement.Proof {
			dep.accept(dep.signEnd("bob", statement.Revoke, p))
			return dep.signCertificate("alice", p, "alice desk")
		},
		"after the window": func(dep *deployment, p statement.Proof) statement.Proof {
			dep.now += 1800
			return dep.signCertificate("alice", p, "alice desk")
		},
	}
	for name, file := range cases {
		t.Run(name, func(t *testing.T) {
			dep := newDeployment(t)
			p := dep.openGrant()
			stmt := file(dep, p)
			if d, err := dep.file(stmt); err == nil {
				t.Errorf("taken: %v", kinds(d.Events))
			}
			if r := dep.requestOf(p); len(r.Issued) != 1 || len(r.Grant.Keys) != 1 {
				t.Errorf("issued %v for %v", r.Issued, r.Grant.Keys)
			}
			d := dep.requestOf(p).Dossier
			d.Ended = nil
			d.Certificates = []statement.Proof{stmt}
			if g, err := broker.Prove(dep.chain, d); err == nil && name != "after the revocation" {
				t.Errorf("Prove accepted it: %v", g.Keys)
			}
		})
	}
}

func TestThreat_StewardWithTwoKeysCountsOnce(t *testing.T) {
	dep := newDeployment(t)
	dep.accept(dep.signRevision(func(doc *policy.Document) {
		dave := doc.People["dave"]
		dave.Keys = append([]statement.Key{publicKeyOf("dave 2")}, dave.Keys...)
		doc.People["dave"] = dave
		doc.Stewards = policy.Stewards{Threshold: 2, People: []statement.Person{"dave", "frank"}}
	}))
	next := dep.draftRevision(changeRole("root", func(r *policy.Role) { r.Longest = 7200 }))
	dep.fileFor(signPolicy(t, next, "dave", "dave 2"), "RevisionProposed")
	dep.fileFor(signPolicy(t, next, "dave 2"))
	dep.fileFor(signPolicy(t, next, "dave", "frank"), "PolicyAdopted")
}

func TestThreat_ReplayingOldRevisionDoesNotRollBackPolicy(t *testing.T) {
	dep := newDeployment(t)
	var signed []statement.Proof
	for _, longest := range []statement.Seconds{600, 1200} {
		p := dep.signRevision(changeRole("root", func(r *policy.Role) {
			r.Longest = longest
			r.Default = 600
		}))
		dep.accept(p)
		signed = append(signed, p)
	}
	ref := dep.chain.Ref()
	for _, p := range append(signed, dep.chain.Proofs()...) {
		if d, err := dep.file(p); err != nil || len(d.Events) != 0 {
			t.Errorf("an adopted policy shown again: %v %v", kinds(d.Events), err)
		}
	}
	if dep.chain.Ref() != ref {
		t.Errorf("revision %d, want %d", dep.chain.Ref().Revision, ref.Revision)
	}
}

// Signatures have a namespace for each kind of statement.
func TestThreat_SignatureFromAnotherNamespaceIsRefused(t *testing.T) {
	dep := newDeployment(t)
	p := dep.signRequest("alice", "db-admin", "db1")
	dep.accept(p)
	payload, err := statement.Encode(dep.draftDecision("bob", statement.Approve, p))
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range []statement.Kind{statement.KindRead, statement.KindSession, statement.KindRequest,
		statement.KindPolicy, "file"} {
		other, err := statement.SignPayload(kind, payload, key("bob"))
		if err != nil {
			t.Fatal(err)
		}
		d, err := dep.apply(Command{V: CommandVersion, At: dep.now, Kind: FileDecision, Rules: event.Rules,
			Proof: other})
		if broker.KindOf(err) != broker.Invalid || len(d.Events) != 0 {
			t.Errorf("%s: %v", kind, err)
		}
	}
}
