package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func TestCertificateIsRefusedIfUserIsWrongGrantHasEndedOrKeysAreTooMany(t *testing.T) {
	cases := map[string]refusal{
		"by another person": {func(dep *deployment) statement.Proof {
			return dep.signCertificate("erin", dep.openGrant(), "erin desk")
		},
			broker.Missing, "no such grant", true},
		"by who approved it": {func(dep *deployment) statement.Proof {
			return dep.signCertificate("bob", dep.openGrant(), "bob desk")
		},
			broker.Denied, "which belongs to alice", true},
		"for another person's key": {func(dep *deployment) statement.Proof {
			return dep.signCertificate("alice", dep.openGrant(), "bob")
		},
			broker.Denied, "belongs to bob", true},
		"for a request that is no grant": {decisionOnRoot(func(dep *deployment, p statement.Proof) statement.Proof {
			return dep.signCertificate("alice", p, "alice desk")
		}),
			broker.Missing, "no such grant", true},
		"after the return": {func(dep *deployment) statement.Proof {
			p := dep.openGrant()
			dep.accept(dep.signEnd("alice", statement.Return, p))
			return dep.signCertificate("alice", p, "alice desk")
		}, broker.Conflict, "was already returned", true},
		"after the revocation": {func(dep *deployment) statement.Proof {
			p := dep.openGrant()
			dep.accept(dep.signEnd("bob", statement.Revoke, p))
			return dep.signCertificate("alice", p, "alice desk")
		}, broker.Conflict, "was already revoked", true},
		"after the window": {func(dep *deployment) statement.Proof {
			p := dep.openGrant()
			dep.now += 1800
			return dep.signCertificate("alice", p, "alice desk")
		}, broker.Expired, "expired at", true},
		"without end": {func(dep *deployment) statement.Proof {
			p := dep.openGrant()
			for range broker.MaxCertificates {
				dep.accept(dep.signCertificate("alice", p, "alice desk"))
			}
			return dep.signCertificate("alice", p, "alice desk")
		}, broker.Denied, "the limit is 32", true},
	}
	for name, c := range cases {
		t.Run(name, c.run)
	}
}

func TestACertificatesSerialIsTheIndexOfItsEvent(t *testing.T) {
	dep := newDeployment(t)
	p := dep.openGrant()
	out := dep.accept(dep.signCertificate("alice", p, "alice desk"))
	r := dep.requestOf(p)
	if len(r.Issued) != 2 || r.Issued[1] != (Issued{publicKeyOf("alice desk"), out.Index}) {
		t.Errorf("issued %v at index %d", r.Issued, out.Index)
	}
	if len(r.Grant.Keys) != 2 || out.Grant != r.Grant.ID {
		t.Errorf("keys %v, outcome %+v", r.Grant.Keys, out)
	}
}

// enrolmentWith returns a function that signs a host's enrolment. change edits the token first, and returns the name of
// the key that signs the token.
func enrolmentWith(name statement.HostName,
	change func(dep *deployment, token *statement.HostToken) string) func(dep *deployment) statement.Proof {
	return func(dep *deployment) statement.Proof {
		token := statement.HostToken{
			Head: dep.head(statement.KindHostToken, "dave"), Name: name, Labels: map[string]string{"tier": "db"},
			Addresses: []string{string(name)}, Key: publicKeyOf(string(name) + " token"), Expires: dep.now.Add(300),
		}
		signer := change(dep, &token)
		return dep.signEnrolmentWith(name, "new machine", dep.sign(token, key(signer)))
	}
}

func TestEnrolmentWithInvalidExpiredOrUsedTokenIsRefused(t *testing.T) {
	cases := map[string]refusal{
		"with a token signed by an unknown key": {enrolmentWith("db3",
			func(_ *deployment, _ *statement.HostToken) string { return "stranger" }),
			broker.Denied, "does not belong to them", false},
		"with a token signed by a person who is no operator": {enrolmentWith("db3",
			func(_ *deployment, token *statement.HostToken) string {
				token.Person = "alice"
				return "alice"
			}), broker.Denied, "not an operator", false},
		"with a token under a foreign policy": {enrolmentWith("db3",
			func(_ *deployment, token *statement.HostToken) string {
				token.Policy.Hash = statement.HashOf(nil)
				return "dave"
			}), broker.Denied, "differs from the one known", false},
		"with a token under a newer policy": {enrolmentWith("db3",
			func(_ *deployment, token *statement.HostToken) string {
				token.Policy.Revision = 2
				return "dave"
			}), broker.Unavailable, "the newest revision known here", false},
		"with a token from the future": {enrolmentWith("db3", func(_ *deployment, token *statement.HostToken) string {
			token.Created += 61
			token.NotAfter += 61
			return "dave"
		}), broker.Denied, "future", false},
		"with a token past its own not_after": {enrolmentWith("db3",
			func(dep *deployment, token *statement.HostToken) string {
				dep.now += 301
				token.Expires += 301
				return "dave"
			}), broker.Expired, "the token for db3 expired", true},
		"with a token that was used": {func(dep *deployment) statement.Proof {
			token := dep.signToken("db3", "db", "dave")
			dep.accept(dep.signEnrolmentWith("db3", "one machine", token))
			return dep.signEnrolmentWith("db3", "another machine", token)
		}, broker.Conflict, "has already been used by host db3", true},
		"under a name that another machine has": {func(dep *deployment) statement.Proof {
			return dep.signEnrolmentWith("db1", "another machine", dep.signToken("db1", "db", "dave"))
		}, broker.Conflict, "enrolled as db1", true},
		"with the identity of another host": {func(dep *deployment) statement.Proof {
			return dep.signEnrolmentWith("db3", "db1", dep.signToken("db3", "db", "dave"))
		}, broker.Conflict, "host db1 is already enrolled with the same identity", true},
		"after the operator was removed": {func(dep *deployment) statement.Proof {
			token := dep.signToken("db3", "db", "dave")
			dep.accept(dep.signRevision(func(doc *policy.Document) { doc.Operators = []statement.Person{"frank"} }))
			return dep.signEnrolmentWith("db3", "db3", token)
		}, broker.Denied, "not an operator", false},
		"that is stale": {func(dep *deployment) statement.Proof {
			p := dep.signEnrolment("db3", "db")
			dep.now += 61
			return p
		}, broker.Expired, "too old", false},
	}
	for name, c := range cases {
		t.Run(name, c.run)
	}
}

func TestResubmittedEnrolmentReturnsOriginalResult(t *testing.T) {
	dep := newDeployment(t)
	p := dep.signEnrolment("db3", "db")
	first := dep.accept(p)
	dep.now += 2 * statement.Time(statement.Day)
	dep.accept(dep.signRequest("alice", "db-admin", "db3"))
	if again := dep.accept(p); again != first {
		t.Errorf("again %+v, first %+v", again, first)
	}
	host, ok := dep.state.HostOf(publicKeyOf("db3 identity"))
	if !ok || host.Name != "db3" || host.Labels["tier"] != "db" || host.HostKeys[0] != publicKeyOf("db3 host key") {
		t.Errorf("host %+v", host)
	}
}

func TestHostReportsMayBeLateOrSkipNumbersButNotReuseThem(t *testing.T) {
	dep := newDeployment(t)
	dep.accept(dep.signRefusalReport("db1", 1))
	late := dep.signRefusalReport("db1", 4)
	dep.now += 5 * statement.Time(statement.Day)
	d, err := dep.file(late)
	if err != nil {
		t.Fatalf("a report that waited for days: %v", err)
	}
	if missed := d.Events[0].(*event.HostReported).Missed; missed != 2 {
		t.Errorf("%d reports missed, want 2", missed)
	}
	if again := dep.accept(late); again != d.Outcome {
		t.Errorf("again %+v, first %+v", again, d.Outcome)
	}
	dep.refuse(broker.Conflict, dep.signRefusalReport("db1", 4)) // the same number in other words
	old, err := dep.file(dep.signRefusalReport("db1", 3))
	if broker.KindOf(err) != broker.Conflict || len(old.Events) != 0 {
		t.Errorf("an old report: %v %v", kinds(old.Events), err)
	}
	if host, _ := dep.state.Host("db1"); host.Sequence != 4 || host.SeenAt != dep.now {
		t.Errorf("host %+v", host)
	}
}

func TestReportsFromUnenrolledHostsOrWithWrongKeyAreRefused(t *testing.T) {
	cases := map[string]refusal{
		"of a host nobody enrolled": {func(dep *deployment) statement.Proof { return dep.signRefusalReport("db9", 1) },
			broker.Denied, "not signed by the identity", false},
		"signed by another host": {func(dep *deployment) statement.Proof {
			h := dep.head(statement.KindReport, "")
			h.Host = "db1"
			return dep.sign(statement.Report{Head: h, Sequence: 1, What: statement.SessionRefused, Service: "sudo",
				At: dep.now}, key("web1 identity"))
		}, broker.Denied, "not signed by the identity", false},
		"from the future": {func(dep *deployment) statement.Proof {
			dep.now += 61
			p := dep.signRefusalReport("db1", 1)
			dep.now -= 61
			return p
		}, broker.Denied, "future", false},
	}
	for name, c := range cases {
		t.Run(name, c.run)
	}
}

func TestRevisionWithWrongSignersOrPredecessorIsRefused(t *testing.T) {
	longer := changeRole("root", func(r *policy.Role) { r.Longest = 7200 })
	cases := map[string]refusal{
		"signed by somebody who is no steward": {func(dep *deployment) statement.Proof {
			return signPolicy(dep.t, dep.draftRevision(longer), "mallory")
		},
			broker.Denied, "does not belong to a steward", false},
		"signed by a steward and a stranger": {func(dep *deployment) statement.Proof {
			return signPolicy(dep.t, dep.draftRevision(longer), "dave", "mallory")
		},
			broker.Denied, "does not belong to a steward", false},
		"that skips a revision": {func(dep *deployment) statement.Proof {
			doc := dep.draftRevision(longer)
			doc.Revision = 3
			return signPolicy(dep.t, doc, "dave")
		}, broker.Unavailable, "revision 2 must come first", false},
		"that follows another first policy": {func(dep *deployment) statement.Proof {
			doc := dep.draftRevision(longer)
			doc.Previous = statement.HashOf(nil).String()
			return signPolicy(dep.t, doc, "dave")
		}, broker.Conflict, "is based on a different revision", false},
		"that is another first policy": {func(dep *deployment) statement.Proof {
			doc := labPolicy()
			doc.Expires--
			return signPolicy(dep.t, doc, "dave")
		}, broker.Conflict, "another deployment", false},
		"rolled back: a new steward signs one in place of the current one": {func(dep *deployment) statement.Proof {
			doc := dep.draftRevision(longer)
			dep.accept(dep.signRevision(func(doc *policy.Document) {
				doc.Stewards.People = []statement.Person{"frank"}
			}))
			return signPolicy(dep.t, doc, "frank")
		}, broker.Denied, "does not belong to a steward", false},
	}
	for name, c := range cases {
		t.Run(name, c.run)
	}
}

func TestResubmittedRevisionReturnsOriginalResult(t *testing.T) {
	dep := newDeployment(t)
	p := dep.signRevision(changeRole("root", func(r *policy.Role) { r.Longest = 7200 }))
	first := dep.accept(p)
	dep.accept(dep.signRevision(changeRole("root", func(r *policy.Role) { r.Longest = 7201 })))
	if again := dep.accept(p); again != first {
		t.Errorf("again %+v, first %+v", again, first)
	}
}

func TestPolicyForkUnderOldRulesStopsGrantsUntilNextRevision(t *testing.T) {
	dep := newDeploymentUnder(t, feature.RefusingPolicyRaces-1)
	one := dep.signRevision(changeRole("root", func(r *policy.Role) { r.Longest = 7200 }))
	two := dep.signRevision(changeRole("root", func(r *policy.Role) { r.Longest = 7201 }))
	dep.accept(one)
	d, err := dep.file(two)
	if broker.KindOf(err) != broker.Conflict {
		t.Fatal(err)
	}
	wantKinds(t, d.Events, "PolicyForked")
	if again, err := dep.file(two); len(again.Events) != 0 || again.Outcome != d.Outcome ||
		broker.KindOf(err) != broker.Conflict {
		t.Errorf("again %v %+v %v", kinds(again.Events), again.Outcome, err)
	}
	dep.refuse(broker.Denied, dep.signRequest("alice", "web-deploy", "web1"))
	dep.accept(dep.signRevision(changeRole("root", func(r *policy.Role) { r.Longest = 7202 })))
	dep.accept(dep.signRequest("alice", "web-deploy", "web1"))
	if again, _ := dep.file(two); len(again.Events) != 0 || dep.state.forked != 0 {
		t.Errorf("a fork that was settled stops granting again: %v", kinds(again.Events))
	}
}

func TestAdoptingAPolicyRechecksRequestsAndGrants(t *testing.T) {
	dep := newDeployment(t)
	kept := dep.openGrant()
	lost := dep.signRequest("erin", "web-deploy", "web1")
	dep.accept(lost)
	waiting := dep.signRequest("alice", "root", "db1")
	dep.accept(waiting)
	dep.now += 60
	approved := dep.now
	dep.accept(dep.signApproval("bob", waiting))
	dep.now += 60
	d, err := dep.file(dep.signRevision(func(doc *policy.Document) {
		changeRole("web-deploy", func(r *policy.Role) { r.Eligible = []policy.Name{"alice"} })(doc)
		changeRole("root", func(r *policy.Role) { r.Approvals.Count = 1 })(doc)
	}))
	if err != nil {
		t.Fatal(err)
	}
	met := map[broker.EventKind]int{}
	for _, e := range d.Events {
		met[e.Head().Kind]++
	}
	if met["GrantRevoked"] != 1 || met["GrantOpened"] != 1 || met["RequestApproved"] != 1 {
		t.Errorf("events %v", kinds(d.Events))
	}
	if g := dep.requestOf(waiting).Grant; g == nil || g.From != approved {
		t.Errorf("the request whose quorum is full now: %+v", g)
	}
	if phase := dep.requestOf(lost).Grant.Phase(dep.now); phase != broker.PhaseRevoked {
		t.Errorf("erin's grant is %s", phase)
	}
	if phase := dep.requestOf(kept).Grant.Phase(dep.now); phase != broker.PhaseActive {
		t.Errorf("alice's grant is %s", phase)
	}
}
