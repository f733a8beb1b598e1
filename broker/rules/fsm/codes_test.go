package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestErrorSuggestsRolesCommandWhenUserHasUsedUpRolesTotalTime(t *testing.T) {
	dep := newDeploymentWith(t, budget(3600, statement.Day))
	dep.fileAndApprove(dep.signRequestFor(3600), "bob")
	if refusal := dep.refuse(broker.Denied, dep.signRequestFor(1)); refusal.Hint != "pim-ssh roles" {
		t.Errorf("hint %q", refusal.Hint)
	}
}

// requireApproverCodes adopts a revision in which approvals of db-admin need a TOTP code.
func (dep *deployment) requireApproverCodes() {
	dep.t.Helper()
	dep.accept(dep.signRevision(changeRole("db-admin", func(r *policy.Role) { r.Factors.Approve = policy.TOTP })))
}

// signApprovalWithCode signs an approval that includes a TOTP code.
func (dep *deployment) signApprovalWithCode(person statement.Person, request statement.Proof) statement.Proof {
	dep.t.Helper()
	yes := dep.draftDecision(person, statement.Approve, request)
	yes.Code = "123456"
	return dep.sign(yes, key(string(person)))
}

// The approver can approve again with a code.
func TestApprovalWithoutTOTPBecomesInvalidOnceRoleRequiresIt(t *testing.T) {
	dep := newDeploymentWith(t, func(_ *policy.Document, r *policy.Role) { r.Approvals.Count = 2 })
	p := dep.signRequest("alice", "db-admin", "db1")
	dep.accept(p)
	dep.accept(dep.signApproval("bob", p))
	dep.requireApproverCodes()
	for _, person := range []statement.Person{"bob", "carol"} {
		dep.accept(dep.signFactor(person, "123456", ""), withChecks(rightCode(100)))
	}
	if needs := dep.state.Needs(dep.requestOf(p).ID, dep.now); len(needs) != 1 || needs[0].Count != 2 {
		t.Errorf("needs %v", needs)
	}
	if len(dep.state.Inbox(Signer{Person: "bob"}, dep.now)) != 1 {
		t.Error("bob is not asked again")
	}
	dep.accept(dep.signApprovalWithCode("carol", p), withChecks(rightCode(101)))
	if dep.requestOf(p).Grant != nil {
		t.Fatal("opened by a yes without a code")
	}
	data, err := EncodeState(dep.state)
	if err != nil {
		t.Fatal(err)
	}
	if s, err := DecodeState(data); err != nil || s.Digest() != dep.state.Digest() ||
		len(s.Needs(dep.requestOf(p).ID, dep.now)) != 1 {
		t.Fatalf("the state from a snapshot differs: %v", err)
	}
	dep.now++
	dep.accept(dep.signApprovalWithCode("bob", p), withChecks(rightCode(101)))
	if dep.requestOf(p).Grant == nil {
		t.Error("two codes, and no grant")
	}
}

// A grant that was opened for later is checked again at its start, codes included.
func TestScheduledGrantIsRevokedAtStartIfRoleNowRequiresTOTP(t *testing.T) {
	dep := newDeploymentWith(t, func(*policy.Document, *policy.Role) {})
	p := dep.signRequestWith(func(r *statement.Request) { r.At = dep.now.Add(600) })
	dep.fileAndApprove(p, "bob")
	dep.requireApproverCodes()
	dep.now += 600
	wantKinds(t, dep.tick().Events, "GrantRevoked")
}

var officeHours = &policy.Hours{Zone: "Europe/Berlin", Weekly: []policy.Span{{From: 0, Until: 600}}}

// The hours are checked again when the window begins. Only the proposer can check them, so the Tick has the result.
func TestAScheduledStartMustBeWithinTheRolesHours(t *testing.T) {
	scheduled := func(t *testing.T, r *policy.Hours) (*deployment, statement.Proof) {
		dep := newDeploymentWith(t, func(_ *policy.Document, role *policy.Role) { role.Hours = r })
		p := dep.signRequestWith(func(r *statement.Request) { r.At = dep.now.Add(600) })
		dep.accept(p, withChecks(broker.ProposerChecks{Hours: true, Local: "Mon 09:10"}))
		dep.accept(dep.signApproval("bob", p), withChecks(broker.ProposerChecks{Hours: true, Local: "Mon 09:10"}))
		return dep, p
	}
	verdict := func(dep *deployment, within bool) Decided {
		starts := dep.state.Starts(dep.now)
		if len(starts) != 1 || starts[0].Hours.Zone != "Europe/Berlin" {
			t.Fatalf("starts %+v", starts)
		}
		c := dep.tickCommand(dep.now, nil)
		c.Starts = []event.StartCheck{{Grant: starts[0].Grant,
			Checks: broker.ProposerChecks{Hours: within, Local: "Mon 09:10"}}}
		d, err := dep.apply(c)
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	t.Run("still within them", func(t *testing.T) {
		dep, p := scheduled(t, officeHours)
		dep.now += 600
		wantKinds(t, verdict(dep, true).Events, "GrantStarted")
		if len(dep.state.Starts(dep.now)) != 0 || dep.requestOf(p).Waiting {
			t.Error("it waits on")
		}
	})
	t.Run("not any more", func(t *testing.T) {
		dep, p := scheduled(t, officeHours)
		dep.now += 600
		d := verdict(dep, false)
		wantKinds(t, d.Events, "GrantRevoked")
		if why := d.Events[0].(*event.GrantRevoked).Why.String(); why != "role db-admin is only available during its configured "+
			"hours, and it is Mon 09:10 in Europe/Berlin" {
			t.Errorf("why %q", why)
		}
		if dep.requestOf(p).Grant.Phase(dep.now) != broker.PhaseRevoked {
			t.Error("it goes on")
		}
	})
	t.Run("hours that a later policy brought", func(t *testing.T) {
		dep, _ := scheduled(t, nil)
		dep.accept(dep.signRevision(changeRole("db-admin", func(r *policy.Role) { r.Hours = officeHours })))
		dep.now += 600
		wantKinds(t, verdict(dep, false).Events, "GrantRevoked")
	})
	t.Run("what nobody judged waits for the next tick", func(t *testing.T) {
		dep, p := scheduled(t, officeHours)
		dep.now += 600
		wantKinds(t, dep.tick().Events)
		if !dep.state.Due(dep.now) || !dep.requestOf(p).Waiting {
			t.Error("forgotten")
		}
		wantKinds(t, verdict(dep, true).Events, "GrantStarted")
	})
	t.Run("it lapses all the same", func(t *testing.T) {
		dep, _ := scheduled(t, officeHours)
		dep.now += 3600
		wantKinds(t, dep.tick().Events, "GrantLapsed")
	})
}

// The result of a check with the old seed says nothing about the new one.
func TestThreat_CodeFromOldTOTPSecretIsRefusedAfterReplacement(t *testing.T) {
	dep := newDeploymentWith(t, func(_ *policy.Document, r *policy.Role) {
		r.Factors = policy.Factors{Ask: policy.TOTP}
	})
	dep.accept(dep.signSeed("alice", "old seed", ""), withChecks(rightCodeOf("old seed", 100)))
	j := rightCodeOf("old seed", 103) // judged now, decided after a slow hook
	anew := rightCodeOf("new seed", 101)
	anew.Old = rightCodeOf("old seed", 101).Code
	dep.accept(dep.signSeed("alice", "new seed", "123456"), withChecks(anew))
	p := dep.signRequestWithCode("alice", "db-admin", "123456", "db1")
	before := dep.state.Digest()
	if d, err := dep.file(p, withChecks(j)); broker.KindOf(err) != broker.Unavailable || len(d.Events) != 0 ||
		dep.state.Digest() != before {
		t.Fatalf("%v: %v", kinds(d.Events), err)
	}
	c := dep.command(p)
	c.Checks = rightCode(103)
	if d, err := dep.apply(c); broker.KindOf(err) != broker.Unavailable || len(d.Events) != 0 {
		t.Fatalf("of no seed: %v: %v", kinds(d.Events), err)
	}
	dep.accept(p, withChecks(rightCodeOf("new seed", 103)))
}

// A wrong code of the old seed does not count as a guess at the new one.
func TestWrongCodesForOldTOTPSecretDoNotCauseLockout(t *testing.T) {
	dep := newDeploymentWith(t, func(_ *policy.Document, r *policy.Role) {
		r.Factors = policy.Factors{Ask: policy.TOTP}
	})
	dep.accept(dep.signSeed("alice", "new seed", ""), withChecks(rightCodeOf("new seed", 100)))
	wrong := rightCodeOf("old seed", 0)
	wrong.Code.Right = false
	for range MaxFailures {
		long := dep.signRequestWith(func(r *statement.Request) {
			r.Code = "000001"
			r.Duration = 5 * 3600
		})
		dep.refuse(broker.Denied, long, withChecks(wrong))
	}
	if f := dep.state.factors["alice"]; f.Failures != 0 {
		t.Errorf("%d failures", f.Failures)
	}
}

// The first code of a new seed must have been checked with that seed.
func TestThreat_NewTOTPSecretMustBeConfirmedWithItsOwnCode(t *testing.T) {
	dep := newDeploymentWith(t, func(_ *policy.Document, r *policy.Role) {
		r.Factors = policy.Factors{Ask: policy.TOTP}
	})
	if d, err := dep.file(dep.signSeed("alice", "new seed", ""),
		withChecks(rightCodeOf("another", 100))); broker.KindOf(err) != broker.Unavailable || len(d.Events) != 0 {
		t.Errorf("%v: %v", kinds(d.Events), err)
	}
}

// An active person needs no security key for a request, and from documents of version 3 on none to certify another key.
func TestPreapprovedUserGetsCertificateWithoutSecurityKey(t *testing.T) {
	active := func(doc *policy.Document, r *policy.Role) {
		r.Factors = policy.Factors{Ask: policy.SecurityKey}
		r.Active = []policy.Eligibility{{Who: "alice"}}
		erin := doc.People["erin"]
		erin.Keys = append([]statement.Key{signtest.Public(signtest.SecurityEd25519("erin's"))}, erin.Keys...)
		doc.People["erin"] = erin
	}
	dep := newDeploymentWith(t, active)
	p := dep.signRequest("alice", "db-admin", "db1")
	dep.accept(p)
	refuseBecause(t, dep, broker.Denied, dep.signCertificate("alice", p, "a desk"), "must be signed by a security key")
	dep.accept(dep.signRevision(changeRole("web-deploy", func(r *policy.Role) {
		r.Groups = []policy.UnixGroup{"www-data"}
	})))
	dep.accept(dep.signCertificate("alice", p, "a desk"))
	if keys := dep.requestOf(p).Grant.Keys; len(keys) != 2 {
		t.Errorf("keys %v", keys)
	}
	if _, err := checkOnHost(dep.chain, dep.requestOf(p).Dossier, hostNamed("db1"), dep.now); err != nil {
		t.Errorf("a host says %v", err)
	}
}

// An active person requests without a code. A scheduled grant does not start without one when the person is no longer
// active.
func TestThreat_ScheduledGrantThatSkippedTOTPEndsIfUserLosesPreapproval(t *testing.T) {
	for name, stays := range map[string]bool{"active still": true, "active no more": false} {
		t.Run(name, func(t *testing.T) {
			dep := newDeploymentWith(t, func(_ *policy.Document, r *policy.Role) {
				r.Factors = policy.Factors{Ask: policy.TOTP}
				r.Approvals = policy.Approvals{None: true}
				r.PlainKey = true
				r.Active = []policy.Eligibility{{Who: "alice"}}
			})
			p := dep.signRequestWith(func(r *statement.Request) { r.At = dep.now.Add(600) })
			dep.accept(p)
			dep.accept(dep.signRevision(changeRole("db-admin", func(r *policy.Role) {
				r.Longest = 3600
				if !stays {
					r.Active = nil
				}
			})))
			dep.now += 600
			wantKinds(t, dep.tick().Events, map[bool]broker.EventKind{true: "GrantStarted",
				false: "GrantRevoked"}[stays])
		})
	}
}
