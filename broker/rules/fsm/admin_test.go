package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
)

func newAdminRoles(t tester, changes ...func(*policy.Document)) *deployment {
	dep := newDeployment(t)
	dep.accept(dep.signRevision(func(doc *policy.Document) {
		brokertest.WithAdminRoles(doc)
		for _, change := range changes {
			change(doc)
		}
	}))
	return dep
}

func (dep *deployment) signAdminRequest(person statement.Person, admin statement.Admin, changes ...func(*statement.Request)) statement.Proof {
	r := dep.draftRequest(person, statement.RoleName(admin))
	for _, change := range append(changes, brokertest.ForAdmin) {
		change(&r)
	}
	return dep.sign(r, key(string(person)))
}

// openWindow opens a 30-minute grant of an admin role for a user, and returns the request.
func (dep *deployment) openWindow(person statement.Person, admin statement.Admin) statement.Proof {
	p := dep.signAdminRequest(person, admin)
	dep.fileAndApprove(p, "bob")
	return p
}

func (dep *deployment) is(admin statement.Admin, who Signer) bool {
	return dep.state.ChainFor(who, dep.now).Current().Is(admin, who.Person)
}

func TestOperatorActionsRequireActiveOperatorGrant(t *testing.T) {
	dep := newAdminRoles(t, listBrokers(t, "b1", "b2"), func(doc *policy.Document) {
		doc.Archive = &policy.Archive{At: "/srv/archive", Keep: 3600}
	})
	dep.now = dep.now.Add(policy.ShorterKeepDelay)
	dep.fillBundle()
	dep.accept(dep.signFactor("alice", "123456", ""), withChecks(rightCode(100)))
	erin := key("erin")
	for _, sign := range []func() statement.Proof{
		func() statement.Proof {
			return dep.sign(statement.Removal{Head: dep.head(statement.KindRemoval, "erin"), Name: "web1",
				Identity: dep.state.hosts.at("web1").Identity, Why: "retired"}, erin)
		},
		func() statement.Proof { return dep.signFactorReset("erin", "alice") },
		func() statement.Proof { return dep.signBrokerAdded("erin", "b2", disk("b2"), true) },
		func() statement.Proof {
			return dep.signArchive("erin", statement.ArchiveStep, dep.now.Add(-400*statement.Day))
		},
		func() statement.Proof {
			return dep.sign(statement.Drill{Head: dep.head(statement.KindDrill, "erin"), On: "db1", Custodians: []statement.Person{"c1"}}, erin)
		},
	} {
		if refusal := dep.refuse(broker.Denied, sign()); refusal.Hint != `pim-ssh request operator --why "…"` {
			t.Errorf("%v: the hint is %q", refusal, refusal.Hint)
		}
		p := dep.signAdminRequest("erin", statement.Operator)
		dep.accept(p)
		dep.refuseWith("admin-role-inactive", sign())
		dep.accept(dep.signApproval("bob", p))
		dep.reload()
		dep.accept(sign())
		dep.accept(dep.signEnd("erin", statement.Return, p))
	}
}

func TestAdminGrantEndsOnExpiryOrPolicyChangeLikeOtherGrants(t *testing.T) {
	frank := Signer{Person: "frank"}
	for name, end := range map[string]func(*deployment, statement.Proof){
		"by time, before any tick": func(dep *deployment, _ statement.Proof) { dep.now += 1800 },
		"revoked":                  func(dep *deployment, p statement.Proof) { dep.accept(dep.signEnd("carol", statement.Revoke, p)) },
		"the eligibility is removed": func(dep *deployment, _ statement.Proof) {
			dep.accept(dep.signRevision(changeRole("auditor", func(r *policy.Role) { r.Eligible = []policy.Name{"alice"} })))
		},
		"the role makes operators now": func(dep *deployment, _ statement.Proof) {
			dep.accept(dep.signRevision(func(doc *policy.Document) {
				doc.Auditors = []statement.Person{"dave"}
				changeRole("auditor", func(r *policy.Role) { r.Admin = statement.Operator })(doc)
			}))
		},
		"the policy expires": func(dep *deployment, _ statement.Proof) {
			dep.now = dep.chain.Current().Expires - 60
			dep.openWindow("frank", statement.Auditor)
			dep.now += 60
		},
	} {
		dep := newAdminRoles(t)
		p := dep.openWindow("frank", statement.Auditor)
		if !dep.is(statement.Auditor, frank) || dep.is(statement.Operator, frank) || dep.is(statement.Operator, Signer{Person: "erin"}) {
			t.Fatal("the window must make frank an auditor, and nobody anything else")
		}
		end(dep, p)
		if dep.is(statement.Auditor, frank) || dep.is(statement.Operator, frank) {
			t.Errorf("%s: frank is still an admin", name)
		}
	}
}

func TestScheduledAdminGrantAppliesFromItsStartUntilItsExtensionEnds(t *testing.T) {
	dep := newAdminRoles(t)
	frank := Signer{Person: "frank"}
	start := dep.now + 600
	first := dep.signAdminRequest("frank", statement.Auditor, func(r *statement.Request) { r.At = start })
	dep.fileAndApprove(first, "bob")
	dep.fileAndApprove(dep.signAdminRequest("frank", statement.Auditor,
		func(r *statement.Request) {
			r.At = start + 1800
			r.Extends = grantOf(first)
		}), "bob")
	for _, step := range []struct {
		at   statement.Time
		want bool
	}{{start - 1, false}, {start, true}, {start + 1800, true}, {start + 3600, false}} {
		dep.now = step.at
		dep.tick()
		if dep.is(statement.Auditor, frank) != step.want {
			t.Errorf("%d s after the start: want %t", step.at-start, step.want)
		}
	}
}

func TestPreapprovedAdminMustStillRequestRole(t *testing.T) {
	dep := newAdminRoles(t, changeRole("auditor", func(r *policy.Role) { r.Active = []policy.Eligibility{{Who: "mallory"}} }))
	if dep.is(statement.Auditor, Signer{Person: "mallory"}) {
		t.Error("mallory is an auditor without a request")
	}
	dep.accept(dep.signAdminRequest("mallory", statement.Auditor))
	if !dep.is(statement.Auditor, Signer{Person: "mallory"}) {
		t.Error("mallory's request waits for an approval")
	}
}

func TestEligibleOperatorCanBlockAndRevokeWithoutActiveGrant(t *testing.T) {
	dep := newAdminRoles(t)
	p := dep.openGrant()
	dep.refuseWith("grant-missing", dep.signEnd("frank", statement.Revoke, p))
	dep.accept(dep.signEnd("erin", statement.Revoke, p))
	block := func(by statement.Person) statement.Proof {
		return dep.sign(statement.Block{Head: dep.head(statement.KindBlock, by), Of: "alice",
			Keys: []statement.Key{publicKeyOf("alice")}, Why: "stolen"}, key(string(by)))
	}
	dep.refuseWith("block-not-operator", block("frank"))
	dep.accept(block("erin"))
	if _, _, err := broker.CheckBlockOnHost(dep.chain, block("erin"), publicKeyOf("alice")); err != nil {
		t.Errorf("a host refuses the block: %v", err)
	}
}

func TestHostEnrolsOnlyDuringOperatorGrantAndStaysValidAfterIt(t *testing.T) {
	dep := newAdminRoles(t)
	p := dep.openWindow("erin", statement.Operator)
	enrolment := dep.signEnrolmentWith("db3", "db3", dep.signToken("db3", "db", "erin"))
	kept := dep.signToken("db4", "db", "erin")
	dep.accept(enrolment)
	dep.accept(dep.signEnd("erin", statement.Return, p))
	dep.refuseWith("token-operator-inactive", dep.signEnrolmentWith("db4", "db4", kept))

	dep.accept(dep.signRevision(func(*policy.Document) {}))
	claim, err := hostverify.OpenEnrolment(enrolment)
	if err != nil {
		t.Fatal(err)
	}
	if host, err := claim.Verify(hostverify.Trust{Chain: dep.chain}, false); err != nil || host.Doubt() != nil {
		t.Errorf("after the window: %v, %v", err, host.Doubt())
	}
	if _, err := hostverify.VerifyToken(dep.chain, dep.signToken("db5", "db", "frank")); err == nil {
		t.Error("a token verifies whose signer cannot be an operator")
	}
}

// Brokers can show a host any dossier, and sign any certificate.
func TestThreat_AdminGrantGivesNoHostAccess(t *testing.T) {
	dep := newAdminRoles(t)
	p := dep.openWindow("erin", statement.Operator)
	r := dep.requestOf(p)
	if _, err := checkOnHost(dep.chain, r.Dossier, hostNamed("db1"), dep.now); err == nil || len(r.Issued) > 0 {
		t.Errorf("a host accepts the grant, or it has %d certificates", len(r.Issued))
	}
	dep.refuseWith("certificate-for-admin", dep.signCertificate("erin", p, "erin laptop"))
	dep.refuseWith("admin-role-mismatch", dep.signRequest("erin", "operator", "db1"))

	withoutHosts := dep.draftRequest("erin", "web-deploy")
	withoutHosts.Admin = statement.Operator
	withoutHosts.Keys = nil
	dep.refuseWith("admin-role-mismatch", dep.sign(withoutHosts, key("erin")))

	dep.accept(dep.signRevision(func(doc *policy.Document) {
		doc.Operators = []statement.Person{"dave"}
		doc.Roles["operator"] = doc.Roles["db-admin"]
	}))
	if _, err := broker.Prove(dep.chain, r.Dossier); err == nil {
		t.Error("the approval of an admin role proves a role on hosts")
	}
}

func TestThreat_SSOLoginWithOtherKeyCannotUseAuditorGrant(t *testing.T) {
	dep := newDirectory(t, nil)
	dep.accept(dep.signRevision(func(doc *policy.Document) {
		brokertest.WithAdminRoles(doc)
		changeRole("auditor", func(r *policy.Role) {
			r.Eligible = []policy.Name{"corp:audit"}
			r.Approvals.From = []policy.Name{"carol"}
		})(doc)
	}))
	zoe := dep.join("zoe", "audit")
	p := zoe.requests(func(r *statement.Request) { r.Role = "auditor" }, brokertest.ForAdmin)
	dep.fileAndApprove(p, "carol")
	if !dep.is(statement.Auditor, zoe.signer()) {
		t.Error("zoe is no auditor")
	}
	if dep.is(statement.Auditor, dep.logInAs("zoe@corp", "id-zoe", "the provider's key", "audit").signer()) {
		t.Error("the provider joins the window with a key of its own")
	}
}

func TestAdminRoleRequestIsRefusedAndNotLoggedUnderOldRules(t *testing.T) {
	dep := newDeploymentUnder(t, 6)
	if d, err := dep.file(dep.signAdminRequest("erin", statement.Operator)); broker.KindOf(err) != broker.Invalid || len(d.Events) > 0 {
		t.Errorf("%v, %v", kinds(d.Events), err)
	}
}
