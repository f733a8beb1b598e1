package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// The end of an eligibility cut a window. Stewards renew the eligibility, and a compromised broker shows the lapsed
// grant to a host that never saw it.
func TestThreat_RenewingEligibilityDoesNotExtendEarlierGrant(t *testing.T) {
	db1 := &policy.Selector{Names: []statement.HostName{"db1"}}
	for name, entry := range map[string]func(until statement.Time) policy.Eligibility{
		"everywhere": func(until statement.Time) policy.Eligibility {
			return policy.Eligibility{Who: "alice", Until: until}
		},
		"on one host": func(until statement.Time) policy.Eligibility {
			return policy.Eligibility{Who: "alice", Until: until, Hosts: db1}
		},
		"for ever": nil,
	} {
		t.Run(name, func(t *testing.T) {
			make := entry
			if make == nil {
				make = func(until statement.Time) policy.Eligibility {
					return policy.Eligibility{Who: "alice", Until: until}
				}
			}
			dep := newDeploymentWith(t, eligibleOnly(make(startTime.Add(600))))
			r := dep.fileAndApprove(dep.signRequest("alice", "db-admin", "db1"), "bob")
			if until := dep.livesUntil(r, hostNamed("db1")); until != startTime.Add(600) {
				t.Fatalf("until %s", until)
			}
			dep.accept(dep.signRevision(changeRole("db-admin", func(role *policy.Role) {
				role.Dated = []policy.Eligibility{make(startTime.Add(7200))}
				if name == "for ever" {
					role.Dated = nil
					role.Eligible = []policy.Name{"alice", "erin"}
				}
			})))
			if until := dep.livesUntil(r, hostNamed("db1")); until != startTime.Add(600) {
				t.Errorf("a host that sees it for the first time lets it live until %s, and its window ends at %s",
					until, startTime.Add(600))
			}
			if g := dep.requestOf(r.Dossier.Request).Grant; g.On(hostNamed("db1")).Until != startTime.Add(600) {
				t.Errorf("brokers say %s", g.On(hostNamed("db1")).Until)
			}
		})
	}
}

// A thief with alice's plain key waits until she opens a role that demands a security key, and then wants a key of the
// thief's certified.
func TestThreat_OrdinaryKeyCannotGetCertificateIfGrantRequiresSecurityKey(t *testing.T) {
	sk := signtest.SecurityEd25519("alice sk")
	dep := newDeploymentWith(t, func(doc *policy.Document, _ *policy.Role) {
		entry := doc.People["alice"]
		entry.Keys = append(append([]statement.Key{}, entry.Keys...), signtest.Public(sk))
		doc.People["alice"] = entry
		doc.V = 2
		changeRole("web-deploy", func(r *policy.Role) { r.PlainKey = false })(doc)
	})
	touched := dep.sign(dep.draftRequest("alice", "web-deploy", "web1"), sk.WithFlags(signtest.Presence))
	dep.accept(touched)
	r := dep.requestOf(touched)
	c := statement.Certificate{Head: dep.head(statement.KindCertificate, "alice"), Grant: string(r.Grant.ID),
		Key: publicKeyOf("thief")}
	refuseBecause(t, dep, broker.Denied, dep.sign(c, key("alice")), "security key")
	d := r.Dossier
	d.Certificates = []statement.Proof{dep.sign(c, key("alice"))}
	if _, err := broker.Prove(dep.chain, d); broker.KindOf(err) != broker.Denied {
		t.Errorf("a host says %v", err)
	}
	c.Nonce = "00000000000000000000000000000000"
	dep.accept(dep.sign(c, sk.WithFlags(signtest.Presence)))
}

// A version 2 document after one of version 3 would be decided by weaker rules.
func TestThreat_ThePolicyVersionNeverGoesBack(t *testing.T) {
	dep := newDeployment(t)
	groups := func(groups ...policy.UnixGroup) func(*policy.Document) {
		return changeRole("web-deploy", func(r *policy.Role) { r.Groups = groups })
	}
	dep.accept(dep.signRevision(groups("www-data")))
	dep.accept(dep.signRevision(groups()))
	back := dep.draftRevision(func(*policy.Document) {})
	back.V = 2
	if _, err := dep.file(signPolicy(t, back, "dave")); err == nil {
		t.Errorf("version %d was adopted after 3", dep.state.Chain().Current().V)
	}
}

// One person opens and returns an emergency grant again and again. Each leaves a review that only others can close.
func TestThreat_OpenEmergencyReviewsAreLimitedPerUser(t *testing.T) {
	dep := newDeploymentWith(t, func(_ *policy.Document, r *policy.Role) {
		r.Emergency = true
		r.PlainKey = true
	})
	dep.skipDigests = true
	for range 3 * MaxOpen {
		p := dep.signRequest("alice", "db-admin", "db1")
		if _, err := dep.file(p); err != nil {
			break
		}
		dep.accept(dep.signEnd("alice", statement.Return, p))
		dep.now++
	}
	if open := len(dep.state.Reviews()); open > MaxOpen {
		t.Errorf("one person made %d reviews", open)
	}
}

// One approver approves again and again, each time for a second. The dossier grows, and each approval is verified with
// all before it.
func TestThreat_RepeatedApprovalsCannotBloatGrantProof(t *testing.T) {
	dep := newDeploymentWith(t, quorumOf(part(2, "approvers")))
	p := dep.signRequestWith(func(r *statement.Request) { r.Expires = dep.now.Add(3600) })
	dep.accept(p)
	for range 100 {
		yes := dep.draftDecision("bob", statement.Approve, p)
		yes.NotAfter = yes.Created
		if _, err := dep.file(dep.sign(yes, key("bob"))); err != nil {
			break
		}
		dep.now++
	}
	if held := len(dep.requestOf(p).Dossier.Decisions); held > 20 {
		t.Errorf("the dossier holds %d decisions of one person", held)
	}
}

// A recovery code that was typed while codes are locked stands readable in the record.
func TestThreat_RecoveryCodeEnteredDuringLockoutIsInvalidated(t *testing.T) {
	dep := newDeploymentWithCodes(t, 0)
	for range MaxFailures {
		dep.refuse(broker.Denied, dep.signRequestWithCode("alice", "db-admin", "000000", "db1"),
			withChecks(wrongCode()))
	}
	third := broker.ProposerChecks{Code: &broker.CodeCheck{Right: true, Recovery: 3}}
	refuseBecause(t, dep, broker.Denied, dep.signRequestWithCode("alice", "db-admin", "abcde-fgh23", "db1"),
		"TOTP is locked for alice until", withChecks(third))
	if f := dep.state.factors["alice"]; f.Failures != MaxFailures || f.LockedUntil == 0 {
		t.Errorf("it unlocked them: %+v", f)
	}
	dep.now = dep.state.factors["alice"].LockedUntil
	refuseBecause(t, dep, broker.Denied, dep.signRequestWithCode("alice", "db-admin", "abcde-fgh23", "db1"),
		"recovery code 3 has already been used", withChecks(third))
}

// Hosts cannot help here: only honest brokers prove when a statement was made. If all brokers are compromised, a
// requester and a fallback approver need not wait, and an approval that was valid for five minutes counts with another
// one that is backdated. This test documents the limit, and fails if it is ever gone.
func TestCompromisedBrokersAreKnownToBeAbleToSkipFallbackApproversDelay(t *testing.T) {
	dep := newDeploymentWith(t, func(_ *policy.Document, r *policy.Role) {
		r.Fallback = []policy.Fallback{{After: 600, From: []policy.Name{"dave"}}}
	})
	dep.now += 700
	p := dep.signRequestWith(func(r *statement.Request) { r.Created -= 600 })
	d := broker.Dossier{Request: p, Decisions: []statement.Proof{dep.signApproval("dave", p)}}
	if _, err := checkOnHost(dep.chain, d, hostNamed("db1"), dep.now); err != nil {
		t.Error(err)
	}
}

// A compromised broker's record is replayed before anybody can prove it false. Missing parts of its events must not
// stop the replay.
func TestThreat_ForgedEventsDoNotCrashAuditLogReplay(t *testing.T) {
	dep := newDeploymentWith(t, emergencyRole)
	head := event.Header{Index: dep.state.Index(), At: dep.now}
	seed := dep.signFactor("alice", "123456", "")
	for _, e := range []event.Event{
		&event.GrantOpened{Header: head, Grant: broker.Grant{ID: "g-22222222-222222", Person: "alice",
			Role: "db-admin", Stem: "22222222-222222"}},
		&event.FactorEnrolled{Header: head, Person: "alice", Proof: seed},
	} {
		Evolve(dep.state, e)
	}
}
