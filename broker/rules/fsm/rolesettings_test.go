package fsm

import (
	"bytes"
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestAScheduledGrantIsCheckedAgainAtItsStart(t *testing.T) {
	cases := map[string]struct {
		meanwhile func(dep *deployment, p statement.Proof)
		want      []broker.EventKind
	}{
		"nothing changed": {func(*deployment, statement.Proof) {}, []broker.EventKind{"GrantStarted"}},
		"the policy expires before": {func(dep *deployment, _ statement.Proof) {
			doc := dep.draftRevision(func(*policy.Document) {})
			doc.Expires = dep.now.Add(300)
			dep.accept(signPolicy(dep.t, doc, "dave"))
		}, []broker.EventKind{"GrantRevoked"}},
		"the policy was signed twice": {func(dep *deployment, _ statement.Proof) {
			dep.signFork()
		}, []broker.EventKind{"GrantRevoked"}},
		"it was returned": {func(dep *deployment, p statement.Proof) {
			dep.accept(dep.signEnd("alice", statement.Return, p))
		}, nil},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			dep := newDeploymentWith(t, func(*policy.Document, *policy.Role) {})
			p := dep.signRequestWith(func(r *statement.Request) { r.At = dep.now.Add(600) })
			r := dep.fileAndApprove(p, "bob")
			if !r.Waiting || r.Grant.Phase(dep.now) != broker.PhaseWaiting {
				t.Fatalf("%+v", r)
			}
			c.meanwhile(dep, p)
			dep.now = startTime.Add(599)
			wantKinds(t, dep.tick().Events)
			dep.now = startTime.Add(600)
			wantKinds(t, dep.tick().Events, c.want...)
			wantKinds(t, dep.tick().Events)
			if _, err := checkOnHost(dep.chain, dep.requestOf(p).Dossier, hostNamed("db1"),
				dep.now); (err == nil) != (name == "nothing changed") {
				t.Errorf("at its start: %v", err)
			}
			dep.now = startTime.Add(600 + 1800)
			if name == "nothing changed" {
				wantKinds(t, dep.tick().Events, "GrantLapsed")
			}
		})
	}
}

func TestAnExtensionNeedsALiveGrantOfTheSameRole(t *testing.T) {
	cases := map[string]struct {
		change func(dep *deployment, r *statement.Request, g *broker.Grant)
		kind   broker.Kind
		why    string
	}{
		"from its end on": {func(*deployment, *statement.Request, *broker.Grant) {}, "", ""},
		"at once":         {func(_ *deployment, r *statement.Request, _ *broker.Grant) { r.At = 0 }, "", ""},
		"on fewer hosts": {func(_ *deployment, r *statement.Request, _ *broker.Grant) { r.Hosts = r.Hosts[:1] }, "",
			""},
		"after a gap": {func(_ *deployment, r *statement.Request, _ *broker.Grant) { r.At++ }, broker.Invalid,
			"before the extension begins"},
		"nobody's": {func(dep *deployment, r *statement.Request, _ *broker.Grant) {
			r.Extends = string(broker.StemOf(statement.HashOf(nil)).Grant())
		}, broker.Missing, "alice has no grant"},
		"another role's": {func(_ *deployment, r *statement.Request, _ *broker.Grant) {
			r.Role = "root"
			r.Hosts = []statement.HostName{"db1"}
			r.Expires = r.Created.Add(600)
		}, broker.Invalid, "is a grant for role db-admin, not for root"},
		"a grant that was returned": {func(dep *deployment, _ *statement.Request, g *broker.Grant) {
			dep.accept(dep.signEnd("alice", statement.Return, dep.state.requests[g.Stem].Dossier.Request))
		}, broker.Conflict, "was already returned"},
		"a grant that lapsed": {func(dep *deployment, r *statement.Request, g *broker.Grant) {
			dep.now = g.Until
			r.Created = dep.now
			r.NotAfter = dep.now.Add(60)
			r.At = 0
			r.Expires = dep.now.Add(600)
		}, broker.Expired, "expired at"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			dep := newDeploymentWith(t, func(*policy.Document, *policy.Role) {})
			r := dep.fileAndApprove(dep.signRequestWith(func(r *statement.Request) {
				r.Hosts = []statement.HostName{"db1", "db2"}
			}), "bob")
			longer := dep.draftRequest("alice", "db-admin", "db1", "db2")
			longer.Extends = string(r.Grant.ID)
			longer.At = r.Grant.Until
			c.change(dep, &longer, r.Grant)
			p := dep.sign(longer, key("alice"))
			if c.why != "" {
				refuseBecause(t, dep, c.kind, p, c.why)
				return
			}
			if next := dep.fileAndApprove(p, "carol").Grant; next == nil || next.Extends != r.Grant.ID {
				t.Errorf("%+v", next)
			}
		})
	}
	dep := newDeploymentWith(t, func(*policy.Document, *policy.Role) {})
	r := dep.fileAndApprove(dep.signRequest("alice", "db-admin", "db1"), "bob")
	erins := dep.draftRequest("erin", "db-admin", "db1")
	erins.Extends = string(r.Grant.ID)
	erins.At = r.Grant.Until
	refuseBecause(t, dep, broker.Missing, dep.sign(erins, key("erin")), "erin has no grant")
}

func emergencyRole(_ *policy.Document, r *policy.Role) {
	r.Emergency = true
	r.PlainKey = true
}

func TestEmergencyRoleIsGrantedAtOnceAndRequiresReview(t *testing.T) {
	dep := newDeploymentWith(t, emergencyRole)
	p := dep.signRequest("alice", "db-admin", "db1")
	d, err := dep.file(p)
	if err != nil {
		t.Fatal(err)
	}
	wantKinds(t, d.Events, "RequestFiled", "GrantOpened", "CertificateIssued")
	if !dep.requestOf(p).Grant.Alarm {
		t.Error("it raises no alarm")
	}
	for range 2 {
		if open := dep.state.Reviews(); len(open) != 1 || open[0].Person != "alice" || open[0].Role != "db-admin" ||
			open[0].Grant != dep.requestOf(p).Grant.ID {
			t.Fatalf("reviews %+v", open)
		}
		dep.now += 3600
		dep.tick() // the grant's end does not close it
	}
	refuseBecause(t, dep, broker.Denied, dep.signReview("alice", p), "you cannot review your own access")
	refuseBecause(t, dep, broker.Missing, dep.signReview("erin", p), "is not waiting for a review")
	dep.accept(dep.signReview("gwen", p))
	refuseBecause(t, dep, broker.Missing, dep.signReview("carol", p), "is not waiting for a review")
	if open := dep.state.Reviews(); len(open) != 0 {
		t.Errorf("reviews %+v", open)
	}
}

func TestAuditorMayReviewEmergencyGrant(t *testing.T) {
	dep := newDeploymentWith(t, emergencyRole)
	p := dep.signRequest("alice", "db-admin", "db1")
	dep.accept(p)
	dep.accept(dep.signReview("frank", p))
}

func TestRequestToRenewEligibilityClosesOncePolicyExtendsItFarEnough(t *testing.T) {
	dep := newDeploymentWith(t, func(_ *policy.Document, r *policy.Role) {
		r.Eligible = []policy.Name{"erin"}
		r.Dated = []policy.Eligibility{{Who: "alice", Until: startTime.Add(statement.Day)}}
	})
	refuseBecause(t, dep, broker.Missing, dep.signRenewal("mallory", "db-admin", startTime.Add(2*statement.Day)),
		"mallory is not eligible")
	refuseBecause(t, dep, broker.Conflict, dep.signRenewal("erin", "db-admin", startTime.Add(2*statement.Day)),
		"has no end date")
	refuseBecause(t, dep, broker.Conflict, dep.signRenewal("alice", "db-admin", startTime.Add(statement.Day)),
		"already eligible for role db-admin until 2026-11-24T08:00:00Z")
	dep.accept(dep.signRenewal("alice", "db-admin", startTime.Add(2*statement.Day)))
	dep.now++
	dep.accept(dep.signRenewal("alice", "db-admin", startTime.Add(3*statement.Day)))
	if open := dep.state.Renewals(); len(open) != 1 || open[0].Until != startTime.Add(3*statement.Day) {
		t.Fatalf("renewals %+v", open)
	}
	until := func(last statement.Time) func(*policy.Document) {
		return changeRole("db-admin", func(r *policy.Role) {
			r.Dated = []policy.Eligibility{{Who: "alice", Until: last}}
		})
	}
	dep.accept(dep.signRevision(until(startTime.Add(2 * statement.Day))))
	if len(dep.state.Renewals()) != 1 {
		t.Error("an answer that gives less closes it")
	}
	dep.accept(dep.signRevision(until(startTime.Add(3 * statement.Day))))
	if len(dep.state.Renewals()) != 0 {
		t.Error("the answer does not close it")
	}
}

func TestRolesConditionsOnNetworkHoursAndWebhookUseTheLeadersChecks(t *testing.T) {
	key := publicKeyOf("hook")
	cases := map[string]struct {
		role   func(*policy.Role)
		judged broker.ProposerChecks
		why    string
	}{
		"inside the network": {func(r *policy.Role) { r.Networks = []string{"10.0.0.0/8"} },
			broker.ProposerChecks{Source: "10.1.2.3"}, ""},
		"inside, as IPv6 writes it": {func(r *policy.Role) { r.Networks = []string{"10.0.0.0/8"} },
			broker.ProposerChecks{Source: "::ffff:10.1.2.3"}, ""},
		"outside": {func(r *policy.Role) { r.Networks = []string{"10.0.0.0/8"} },
			broker.ProposerChecks{Source: "11.1.2.3"}, "this came from 11.1.2.3"},
		"from nowhere": {func(r *policy.Role) { r.Networks = []string{"10.0.0.0/8"} },
			broker.ProposerChecks{}, "role db-admin is only available from"},
		"within the hours": {func(r *policy.Role) {
			r.Hours = &policy.Hours{Zone: "Europe/Berlin", Weekly: []policy.Span{{From: 0, Until: 600}}}
		}, broker.ProposerChecks{Hours: true, Local: "Mon 09:00"}, ""},
		"outside the hours": {func(r *policy.Role) {
			r.Hours = &policy.Hours{Zone: "Europe/Berlin", Weekly: []policy.Span{{From: 0, Until: 600}}}
		}, broker.ProposerChecks{Local: "Sun 03:00"}, "it is Sun 03:00 in Europe/Berlin"},
		"the hook allows it": {func(r *policy.Role) { r.Hook = &policy.Hook{URL: "https://hook/", Key: key} },
			broker.ProposerChecks{Hook: &broker.HookVerdict{Evaluation: "e1"}}, ""},
		"the hook refuses": {func(r *policy.Role) { r.Hook = &policy.Hook{URL: "https://hook/", Key: key} },
			broker.ProposerChecks{Hook: &broker.HookVerdict{Evaluation: "e1", Refused: true, Why: "freeze"}},
			"refused it (evaluation e1): freeze"},
		"nobody asked the hook": {func(r *policy.Role) { r.Hook = &policy.Hook{URL: "https://hook/", Key: key} },
			broker.ProposerChecks{}, "did not call the hook"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			dep := newDeploymentWith(t, func(_ *policy.Document, r *policy.Role) { c.role(r) })
			p := dep.signRequest("alice", "db-admin", "db1")
			if c.why != "" {
				refuseBecause(t, dep, broker.Denied, p, c.why, withChecks(c.judged))
				return
			}
			dep.accept(p, withChecks(c.judged))
			// who approves is held to the same
			refuseBecause(t, dep, broker.Denied, dep.signApproval("bob", p), "role db-admin",
				withChecks(broker.ProposerChecks{}))
			dep.accept(dep.signApproval("carol", p), withChecks(c.judged))
		})
	}
}

func TestHookCanRequireAdditionalApprovals(t *testing.T) {
	dep := newDeploymentWith(t, func(_ *policy.Document, r *policy.Role) {
		r.Hook = &policy.Hook{URL: "https://hook/", Key: publicKeyOf("hook")}
	})
	allow := withChecks(broker.ProposerChecks{Hook: &broker.HookVerdict{Evaluation: "e2"}})
	p := dep.signRequest("alice", "db-admin", "db1")
	dep.accept(p, withChecks(broker.ProposerChecks{Hook: &broker.HookVerdict{Evaluation: "e1", More: 1}}))
	dep.accept(dep.signApproval("bob", p), allow)
	if dep.requestOf(p).Grant != nil {
		t.Fatal("one approval opens it")
	}
	if needs := dep.state.Needs(dep.requestOf(p).ID, dep.now); len(needs) != 1 ||
		needs[0].String() != "1 of carol, gwen" {
		t.Errorf("needs %v", needs)
	}
	dep.accept(dep.signApproval("gwen", p), allow)
	if dep.requestOf(p).Grant == nil {
		t.Error("two do not")
	}
}

// Hosts compute the window from the quorum, without the further approvals that a hook demands. Once that window is
// over, no approval helps, and the person may request the role again.
func TestRequestAwaitingApprovalsRequiredByWebhookExpiresWithItsWindow(t *testing.T) {
	allow := withChecks(broker.ProposerChecks{Hook: &broker.HookVerdict{Evaluation: "e2"}})
	more := withChecks(broker.ProposerChecks{Hook: &broker.HookVerdict{Evaluation: "e1", More: 1}})
	hooked := func(doc *policy.Document, r *policy.Role) {
		r.Hook = &policy.Hook{URL: "https://hook/", Key: publicKeyOf("hook")}
	}
	for name, c := range map[string]struct {
		role  func(*policy.Document, *policy.Role)
		waits func(dep *deployment, p statement.Proof)
		yes   func(dep *deployment, p statement.Proof) error
	}{
		"a hook wants one more": {hooked, func(dep *deployment, p statement.Proof) {
			dep.accept(p, more)
			dep.accept(dep.signApproval("bob", p), allow)
		}, func(dep *deployment, p statement.Proof) error {
			return dep.refuse(broker.Expired, dep.signApproval("carol", p), allow)
		}},
		"a hook wants one where nobody else does": {func(doc *policy.Document, r *policy.Role) {
			hooked(doc, r)
			r.Emergency = true
			r.PlainKey = true
		}, func(dep *deployment, p statement.Proof) { dep.accept(p, more) }, nil},
		"a hook wants one more, and a policy came": {hooked, func(dep *deployment, p statement.Proof) {
			dep.accept(p, more)
			dep.accept(dep.signApproval("bob", p), allow)
			dep.accept(dep.signRevision(changeRole("db-admin", func(r *policy.Role) { r.ReasonLeast = 2 })))
		}, func(dep *deployment, p statement.Proof) error {
			return dep.refuse(broker.Expired, dep.signApproval("carol", p), allow)
		}},
		"an approval without the code that the role demands by now": {func(_ *policy.Document, r *policy.Role) {},
			func(dep *deployment, p statement.Proof) {
				dep.accept(p)
				dep.accept(dep.signRevision(changeRole("db-admin", func(r *policy.Role) { r.Approvals.Count = 2 })))
				dep.accept(dep.signApproval("bob", p))
				dep.requireApproverCodes()
				dep.accept(dep.signFactor("carol", "123456", ""), withChecks(rightCode(100)))
				dep.accept(dep.signApprovalWithCode("carol", p), withChecks(rightCode(101)))
			}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			dep := newDeploymentWith(t, c.role)
			p := dep.signRequestWith(func(r *statement.Request) { r.Expires = r.Created.Add(statement.Day) })
			c.waits(dep, p)
			dep.now += 1799
			refuseBecause(t, dep, broker.Conflict, dep.signRequest("alice", "db-admin", "db1"), "still pending", allow)
			wantKinds(t, dep.tick().Events)
			dep.now++
			if c.yes != nil {
				if err := c.yes(dep, p); !contains(err, "the deadline was 2026-11-23T08:30:00Z") {
					t.Error(err)
				}
			}
			data, err := EncodeState(dep.state)
			if err != nil {
				t.Fatal(err)
			}
			if s, err := DecodeState(data); err != nil || s.Digest() != dep.state.Digest() ||
				len(s.Inbox(Signer{Person: "gwen"}, dep.now)) != 0 {
				t.Errorf("the state from a snapshot differs: %v", err)
			}
			dep.accept(dep.signRequest("alice", "db-admin", "db1"), more)
			wantKinds(t, dep.tick().Events, "RequestExpired")
		})
	}
}

// A policy adds networks, hours or a hook to a role. It does not open requests from before, because nobody checked
// them.
func TestThreat_RevisionDoesNotGrantRequestsNeverCheckedForItsNewConditions(t *testing.T) {
	for name, limit := range map[string]func(*policy.Role){
		"networks": func(r *policy.Role) { r.Networks = []string{"10.0.0.0/8"} },
		"hours": func(r *policy.Role) {
			r.Hours = &policy.Hours{Zone: "UTC", Weekly: []policy.Span{{From: 0, Until: 60}}}
		},
		"a hook":  func(r *policy.Role) { r.Hook = &policy.Hook{URL: "https://hook/", Key: publicKeyOf("hook")} },
		"nothing": func(*policy.Role) {},
	} {
		dep := newDeploymentWith(t, func(*policy.Document, *policy.Role) {})
		p := dep.signRequest("alice", "db-admin", "db1")
		dep.accept(p)
		dep.accept(dep.signRevision(changeRole("db-admin", func(r *policy.Role) {
			r.Approvals = policy.Approvals{None: true}
			r.PlainKey = true
			limit(r)
		})))
		if opened := dep.requestOf(p).Grant != nil; opened != (name == "nothing") {
			t.Errorf("%s: opened by the policy: %v", name, opened)
		}
	}
}

func TestAGrantCarriesTheGroupsOfItsRole(t *testing.T) {
	dep := newFourBrokers(t)
	dep.accept(dep.signRevision(changeRole("web-deploy", func(r *policy.Role) {
		r.Groups = []policy.UnixGroup{"adm", "www-data"}
	})))
	p := dep.signRequest("alice", "web-deploy", "web1")
	dep.accept(p)
	g := *dep.requestOf(p).Grant
	if !slices.Equal(g.Groups, []policy.UnixGroup{"adm", "www-data"}) {
		t.Errorf("groups %v", g.Groups)
	}
	leaves := encodeEvents(t, dep.events)
	if !bytes.Contains(bytes.Join(leaves, nil), []byte(`"groups":["adm","www-data"]`)) {
		t.Error("the record does not say so")
	}
}

func TestActiveGrantLosesPermissionsRemovedFromItsRole(t *testing.T) {
	dep := newDeployment(t)
	p := dep.openGrant()
	dep.accept(dep.signRevision(changeRole("db-admin", func(r *policy.Role) {
		r.Accounts = nil
		r.Sudo = r.Sudo[:1]
		r.Hosts = policy.Selector{Labels: map[string]string{"tier": "cold"}}
	})))
	r := dep.requestOf(p)
	if r.Grant.Phase(dep.now) != broker.PhaseActive || len(r.Grant.Accounts) != 0 || len(r.Grant.Sudo) != 1 {
		t.Errorf("the grant kept what the role lost: %+v", r.Grant)
	}
	if _, err := checkOnHost(dep.chain, r.Dossier, db1, dep.now); broker.KindOf(err) != broker.Denied {
		t.Errorf("the role no longer reaches db1, but: %v", err)
	}
}
