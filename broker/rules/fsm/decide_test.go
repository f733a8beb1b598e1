package fsm

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// refusal is a test case in which Decide refuses a message. If recorded is set, the refusal must produce exactly one
// event, StatementRefused.
type refusal struct {
	file     func(dep *deployment) statement.Proof
	kind     broker.Kind
	why      string
	recorded bool
}

func (c refusal) run(t *testing.T) {
	dep := newDeployment(t)
	p := c.file(dep)
	requests := dep.state.Requests()
	d, err := dep.file(p)
	refused, ok := err.(*broker.Error)
	if !ok || refused.Kind != c.kind || !strings.Contains(refused.Msg, c.why) {
		t.Fatalf("got %v (%s), want %s: %s", err, broker.KindOf(err), c.kind, c.why)
	}
	if !c.recorded {
		wantKinds(t, d.Events)
		return
	}
	wantKinds(t, d.Events, "StatementRefused")
	if diff := cmp.Diff(requests, dep.state.Requests(), cmp.AllowUnexported(Request{}, approval{}, broker.Approval{})); diff != "" {
		t.Fatalf("a refused statement changed requests: %s", diff)
	}
	again, repeated := dep.file(p)
	if diff := cmp.Diff(refused, repeated); diff != "" || len(again.Events) != 0 || again.Outcome != d.Outcome {
		t.Fatalf("repeated: %v, %v, %+v want %+v", kinds(again.Events), diff, again.Outcome, d.Outcome)
	}
}

func requestWith(change func(*statement.Request)) func(dep *deployment) statement.Proof {
	return func(dep *deployment) statement.Proof {
		return dep.signEditedRequest(key("alice"), dep.draftRequest("alice", "db-admin", "db1"), change)
	}
}

func TestInvalidOrIneligibleRequestsAreRefused(t *testing.T) {
	cases := map[string]refusal{
		"for a role that does not exist": {requestWith(func(r *statement.Request) { r.Role = "db-owner" }),
			broker.Missing, "no such role", true},
		"by somebody not eligible": {func(dep *deployment) statement.Proof {
			return dep.signRequest("mallory", "db-admin", "db1")
		},
			broker.Missing, "not eligible", true},
		"for a host that is not enrolled": {requestWith(func(r *statement.Request) {
			r.Hosts = []statement.HostName{"db9"}
		}), broker.Missing, "host db9 is not enrolled", true},
		"for a host the role does not reach": {requestWith(func(r *statement.Request) {
			r.Hosts = []statement.HostName{"db1", "web1"}
		}),
			broker.Denied, "does not reach host web1", true},
		"for longer than the role allows": {requestWith(func(r *statement.Request) { r.Duration = 4*3600 + 1 }),
			broker.Denied, "4h0m0s, the longest", true},
		"that would stay open too long": {requestWith(func(r *statement.Request) {
			r.Expires = r.Created.Add(statement.Day + 1)
		}), broker.Denied, "stay pending", true},
		"that has expired": {requestWith(func(r *statement.Request) {
			r.Created -= 30
			r.Expires = r.Created + 30
		}), broker.Expired, "expired at", true},
		"that names another person's key": {requestWith(func(r *statement.Request) {
			r.Keys = []statement.Key{publicKeyOf("erin")}
		}), broker.Denied, "belongs to erin", true},
		"under a foreign policy": {requestWith(func(r *statement.Request) {
			r.Policy.Hash = statement.HashOf(nil)
		}), broker.Denied, "differs from the one known", true},
		"under a policy nobody here has seen": {requestWith(func(r *statement.Request) { r.Policy.Revision = 2 }),
			broker.Unavailable, "the newest revision known here", false},
		"of another deployment": {requestWith(func(r *statement.Request) {
			r.Deployment = statement.HashOf(nil)
		}), broker.Denied, "another deployment", false},
		"made more than a minute ago": {requestWith(func(r *statement.Request) { r.Created -= 61 }),
			broker.Expired, "too old", false},
		"made more than a minute in the future": {requestWith(func(r *statement.Request) {
			r.Created += 61
			r.NotAfter += 61
		}), broker.Denied, "in the future", false},
		"after its own not_after": {requestWith(func(r *statement.Request) {
			r.Created -= 30
			r.NotAfter = r.Created + 29
		}), broker.Expired, "too old", false},
		"signed by another person": {func(dep *deployment) statement.Proof {
			return dep.sign(dep.draftRequest("alice", "db-admin", "db1"), key("erin"))
		}, broker.Denied, "does not belong to them", false},
		"signed by an unknown key": {func(dep *deployment) statement.Proof {
			return dep.sign(dep.draftRequest("alice", "db-admin", "db1"), key("stranger"))
		}, broker.Denied, "does not belong to them", false},
		"while the same one is pending": {func(dep *deployment) statement.Proof {
			dep.accept(dep.signRequest("alice", "db-admin", "db1"))
			return dep.signRequest("alice", "db-admin", "db1")
		}, broker.Conflict, "still pending", true},
		"after the policy expired": {func(dep *deployment) statement.Proof {
			dep.now += statement.Time(90 * statement.Day)
			return dep.signRequest("alice", "db-admin", "db1")
		}, broker.Denied, "policy expired", true},
		"while the policy is forked": {func(dep *deployment) statement.Proof {
			dep.signFork()
			return dep.signRequest("alice", "db-admin", "db1")
		}, broker.Denied, "signed twice", true},
	}
	for name, c := range cases {
		t.Run(name, c.run)
	}
}

// decisionOnRoot returns a function that files alice's request for root on db1, which needs two approvals, and then
// calls file to build the decision under test.
func decisionOnRoot(file func(dep *deployment,
	request statement.Proof) statement.Proof) func(dep *deployment) statement.Proof {
	return func(dep *deployment) statement.Proof {
		p := dep.signRequest("alice", "root", "db1")
		dep.accept(p)
		return file(dep, p)
	}
}

func TestUnauthorizedOrDuplicateApprovalsAndDenialsAreRefused(t *testing.T) {
	cases := map[string]refusal{
		"on a request nobody filed": {func(dep *deployment) statement.Proof {
			return dep.signApproval("bob", dep.signRequest("alice", "root", "db1"))
		},
			broker.Missing, "no such request", true},
		"by the asker": {func(dep *deployment) statement.Proof {
			p := dep.signRequest("bob", "root", "db1")
			dep.accept(p)
			return dep.signApproval("bob", p)
		}, broker.Denied, "your own request", true},
		"by the asker with a second key": {func(dep *deployment) statement.Proof {
			p := dep.signRequest("bob", "root", "db1")
			dep.accept(p)
			return dep.sign(dep.draftDecision("bob", statement.Approve, p), key("bob 2"))
		}, broker.Denied, "your own request", true},
		"by an unrelated person": {decisionOnRoot(func(dep *deployment,
			p statement.Proof) statement.Proof {
			return dep.signApproval("mallory", p)
		}), broker.Missing, "no such request", true},
		"as a denial by an unrelated person": {decisionOnRoot(func(dep *deployment,
			p statement.Proof) statement.Proof {
			return dep.signDenial("mallory", p)
		}), broker.Missing, "no such request", true},
		"by an operator who approves nothing": {decisionOnRoot(func(dep *deployment,
			p statement.Proof) statement.Proof {
			return dep.signApproval("dave", p)
		}), broker.Denied, "not an approver", true},
		"as a denial by an auditor we never ask": {decisionOnRoot(func(dep *deployment,
			p statement.Proof) statement.Proof {
			return dep.signDenial("frank", p)
		}), broker.Denied, "not an approver", true},
		"by the same person again": {decisionOnRoot(func(dep *deployment, p statement.Proof) statement.Proof {
			dep.accept(dep.signApproval("bob", p))
			return dep.signApproval("bob", p)
		}), broker.Conflict, "bob has already approved or denied", true},
		"by the same person with a second key": {decisionOnRoot(func(dep *deployment,
			p statement.Proof) statement.Proof {
			dep.accept(dep.signApproval("bob", p))
			return dep.sign(dep.draftDecision("bob", statement.Approve, p), key("bob 2"))
		}), broker.Conflict, "bob has already approved or denied", true},
		"in another's name": {decisionOnRoot(func(dep *deployment, p statement.Proof) statement.Proof {
			return dep.sign(dep.draftDecision("bob", statement.Approve, p), key("mallory"))
		}), broker.Denied, "does not belong to them", false},
		"after the request expired": {decisionOnRoot(func(dep *deployment, p statement.Proof) statement.Proof {
			dep.now += 3601
			return dep.signApproval("bob", p)
		}), broker.Expired, "expired at", true},
		"after a denial": {decisionOnRoot(func(dep *deployment, p statement.Proof) statement.Proof {
			dep.accept(dep.signDenial("bob", p))
			return dep.signApproval("carol", p)
		}), broker.Conflict, "already denied", true},
		"after a withdrawal": {decisionOnRoot(func(dep *deployment, p statement.Proof) statement.Proof {
			dep.accept(dep.signEnd("alice", statement.Withdraw, p))
			return dep.signApproval("carol", p)
		}), broker.Conflict, "already withdrawn", true},
		"after the quorum": {decisionOnRoot(func(dep *deployment, p statement.Proof) statement.Proof {
			dep.accept(dep.signApproval("bob", p))
			dep.accept(dep.signApproval("carol", p))
			return dep.signApproval("gwen", p)
		}), broker.Conflict, "already approved", true},
		"that names more hosts": {decisionOnRoot(func(dep *deployment, p statement.Proof) statement.Proof {
			return dep.signEditedDecision(key("bob"), dep.draftDecision("bob", statement.Approve, p),
				func(d *statement.Decision) { d.Hosts = []statement.HostName{"db2"} })
		}), broker.Invalid, "does not name", true},
		"that leaves no host with the others": {func(dep *deployment) statement.Proof {
			p := dep.signRequest("alice", "root", "db1", "db2")
			dep.accept(p)
			dep.accept(dep.signEditedDecision(key("bob"), dep.draftDecision("bob", statement.Approve, p),
				func(d *statement.Decision) { d.Hosts = []statement.HostName{"db1"} }))
			return dep.signEditedDecision(key("carol"), dep.draftDecision("carol", statement.Approve, p),
				func(d *statement.Decision) { d.Hosts = []statement.HostName{"db2"} })
		}, broker.Denied, "no host", true},
		"whose window would be over": {decisionOnRoot(func(dep *deployment, p statement.Proof) statement.Proof {
			dep.accept(dep.signApproval("bob", p))
			late := dep.signEditedDecision(key("carol"), dep.draftDecision("carol", statement.Approve, p),
				func(d *statement.Decision) { d.Duration = 10 })
			dep.now += 10
			return late
		}), broker.Expired, "ended at", true},
		"once the asker lost eligibility": {decisionOnRoot(func(dep *deployment, p statement.Proof) statement.Proof {
			dep.accept(dep.signRevision(changeRole("root", func(r *policy.Role) { r.Eligible = []policy.Name{"bob"} })))
			return dep.signApproval("bob", p)
		}), broker.Expired, "can no longer become a grant", true},
		"once the approver was removed": {decisionOnRoot(func(dep *deployment, p statement.Proof) statement.Proof {
			dep.accept(dep.signRevision(func(doc *policy.Document) {
				doc.Groups["approvers"] = []statement.Person{"carol", "erin", "gwen"}
			}))
			return dep.signApproval("bob", p)
		}), broker.Missing, "no such request", true},
	}
	for name, c := range cases {
		t.Run(name, c.run)
	}
}

func TestEndingARequestOrGrantIsRefusedIfUnauthorizedOrTooLate(t *testing.T) {
	after := func(file func(dep *deployment, p statement.Proof) statement.Proof) func(dep *deployment) statement.Proof {
		return func(dep *deployment) statement.Proof { return file(dep, dep.openGrant()) }
	}
	by := func(person statement.Person, how statement.How) func(dep *deployment) statement.Proof {
		return after(func(dep *deployment, p statement.Proof) statement.Proof { return dep.signEnd(person, how, p) })
	}
	cases := map[string]refusal{
		"a withdrawal by another": {decisionOnRoot(func(dep *deployment, p statement.Proof) statement.Proof {
			return dep.signEnd("erin", statement.Withdraw, p)
		}),
			broker.Missing, "no such request", true},
		"a withdrawal by an approver": {decisionOnRoot(func(dep *deployment, p statement.Proof) statement.Proof {
			return dep.signEnd("bob", statement.Withdraw, p)
		}),
			broker.Denied, "only alice", true},
		"a withdrawal after the grant": {by("alice", statement.Withdraw), broker.Conflict, "already approved",
			true},
		"a return by another":                 {by("erin", statement.Return), broker.Missing, "no such grant", true},
		"a return by an operator":             {by("dave", statement.Return), broker.Denied, "only alice", true},
		"a revocation by an unrelated person": {by("mallory", statement.Revoke), broker.Missing, "no such grant", true},
		"a revocation by an auditor":          {by("frank", statement.Revoke), broker.Denied, "may not revoke", true},
		"a revocation by another engineer":    {by("erin", statement.Revoke), broker.Missing, "no such grant", true},
		"a revocation of what was returned": {after(func(dep *deployment, p statement.Proof) statement.Proof {
			dep.accept(dep.signEnd("alice", statement.Return, p))
			return dep.signEnd("bob", statement.Revoke, p)
		}), broker.Conflict, "was already returned", true},
		"a return of what was revoked": {after(func(dep *deployment, p statement.Proof) statement.Proof {
			dep.accept(dep.signEnd("bob", statement.Revoke, p))
			return dep.signEnd("alice", statement.Return, p)
		}), broker.Conflict, "was already revoked", true},
		"a return after the window": {after(func(dep *deployment, p statement.Proof) statement.Proof {
			dep.now += 1800
			return dep.signEnd("alice", statement.Return, p)
		}), broker.Expired, "expired at", true},
		"of a grant that is none": {decisionOnRoot(func(dep *deployment, p statement.Proof) statement.Proof {
			return dep.signEnd("bob", statement.Revoke, p)
		}),
			broker.Missing, "no such grant", true},
		"of what nobody filed": {func(dep *deployment) statement.Proof {
			return dep.signEnd("bob", statement.Revoke, dep.signRequest("alice", "root", "db1"))
		},
			broker.Missing, "no such grant", true},
	}
	for name, c := range cases {
		t.Run(name, c.run)
	}
}

func TestHolderMayReturnGrantAndApproversOrAdminsMayRevokeIt(t *testing.T) {
	for person, how := range map[statement.Person]statement.How{
		"alice": statement.Return, "bob": statement.Revoke, "gwen": statement.Revoke, "dave": statement.Revoke,
	} {
		dep := newDeployment(t)
		p := dep.openGrant()
		dep.accept(dep.signEnd(person, how, p))
		r := dep.requestOf(p)
		if r.Dossier.Ended == nil || string(r.Dossier.Ended.How) != string(how) || r.EndedBy != person {
			t.Errorf("%s: ended %v by %q", how, r.Dossier.Ended, r.EndedBy)
		}
		if _, err := broker.Prove(dep.chain, r.Dossier); broker.KindOf(err) != broker.Denied {
			t.Errorf("%s by %s: the dossier still proves a grant: %v", how, person, err)
		}
		dep.now += 3600
		wantKinds(t, dep.tick().Events)
	}
}

func TestAccessCanBeEndedOrDeniedEvenIfPolicyIsExpiredOrForked(t *testing.T) {
	trouble := map[string]func(dep *deployment){
		"expired": func(dep *deployment) { dep.now = startTime.Add(90 * statement.Day) },
		"forked":  func(dep *deployment) { dep.signFork() },
	}
	for name, strike := range trouble {
		t.Run(name, func(t *testing.T) {
			dep := newDeployment(t)
			dep.now = startTime.Add(90*statement.Day - 600)
			grant := dep.openGrant()
			pending := dep.signRequest("alice", "root", "db1")
			other := dep.signRequest("bob", "root", "db1")
			dep.accept(pending)
			dep.accept(other)
			strike(dep)
			dep.refuse(broker.Denied, dep.signApproval("bob", pending))
			dep.refuse(broker.Denied, dep.signCertificate("alice", grant, "alice desk"))
			dep.accept(dep.signDenial("carol", pending))
			dep.accept(dep.signEnd("bob", statement.Withdraw, other))
			dep.accept(dep.signEnd("carol", statement.Revoke, grant))
			dep.accept(dep.signRefusalReport("db1", 1))
		})
	}
}

func TestOpeningAGrantVerifiesEachSignatureOnce(t *testing.T) {
	dep := newDeployment(t)
	request := dep.signRequestWith(func(r *statement.Request) { r.Reason = rand.Text() }) // bytes that nobody remembers
	approval := dep.signApproval("bob", request)
	before := statement.Verifications()
	dep.accept(request)
	dep.accept(approval)
	if dep.requestOf(request).Grant == nil {
		t.Fatal("nothing opened")
	}
	if verified := statement.Verifications() - before; verified != 2 {
		t.Errorf("%d signatures were verified for one request and one approval", verified)
	}
}
