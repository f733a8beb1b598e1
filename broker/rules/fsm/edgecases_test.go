package fsm

import (
	"bytes"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func TestGrantWithFutureDatedSignedMessageIsRefused(t *testing.T) {
	dep := newDeployment(t)
	p := dep.signRequest("alice", "db-admin", "db1")
	d := dep.dossier(p)
	dep.now += 600
	d.Decisions = append(d.Decisions, dep.signApproval("bob", p))
	if g, err := broker.Prove(dep.chain, d); err != nil || g.Newest != dep.now {
		t.Errorf("newest %s, want the approval's %s: %v", g.Newest, dep.now, err)
	}
	dep.now += 600
	d.Certificates = append(d.Certificates, dep.signCertificate("alice", p, "alice desk"))
	g, err := broker.Prove(dep.chain, d)
	if err != nil || g.Newest != dep.now {
		t.Errorf("newest %s, want the certificate statement's %s: %v", g.Newest, dep.now, err)
	}
	if g.LiveOn(db1, dep.now-61) == nil || g.LiveOn(db1, dep.now-60) != nil {
		t.Error("a clock may be a minute behind, and no more")
	}
	g.Ended = &broker.Ended{How: broker.EndedByRevoke, At: dep.now}
	if broker.KindOf(g.LiveOn(db1, dep.now)) != broker.Denied {
		t.Error("an ended grant is live")
	}
}

func TestWindowStartsAtFirstApprovalIfSameUserApprovesTwice(t *testing.T) {
	dep := newDeployment(t)
	p := dep.signRequest("alice", "db-admin", "db1")
	first := dep.signApproval("bob", p)
	dep.now += 600
	again := dep.sign(dep.draftDecision("bob", statement.Approve, p), key("bob 2"))
	for _, d := range []broker.Dossier{dep.dossier(p, first, again), dep.dossier(p, again, first)} {
		if g, err := broker.Prove(dep.chain, d); err != nil || g.From != startTime {
			t.Errorf("from %s: %v", g.From, err)
		}
	}
}

func TestOperatorsAndStewardsMayRevoke(t *testing.T) {
	dep := newDeployment(t)
	dep.accept(dep.signRevision(func(doc *policy.Document) { doc.Operators = []statement.Person{"frank"} }))
	for _, person := range []statement.Person{"frank", "dave"} {
		p := dep.openGrant()
		dep.accept(dep.signEnd(person, statement.Revoke, p))
	}
}

func TestOnlyAForkOfTheNewestRevisionStopsGranting(t *testing.T) {
	dep := newDeploymentUnder(t, feature.RefusingPolicyRaces-1)
	var twos []statement.Proof
	for _, longest := range []statement.Seconds{7200, 7201, 7202, 7203} {
		twos = append(twos, dep.signRevision(changeRole("root", func(r *policy.Role) { r.Longest = longest })))
	}
	dep.accept(twos[0])
	want := []int{1, 0} // events: the second fork of one number says nothing new
	for i, two := range twos[1:3] {
		if d, err := dep.file(two); broker.KindOf(err) != broker.Conflict || len(d.Events) != want[i] {
			t.Errorf("fork %d: %v %v", i, kinds(d.Events), err)
		}
	}
	dep.accept(dep.signRevision(changeRole("root", func(r *policy.Role) { r.Longest = 7204 })))
	if d, err := dep.file(twos[3]); broker.KindOf(err) != broker.Conflict || len(d.Events) != 0 ||
		dep.state.forked != 0 {
		t.Errorf("a fork further back: %v %v", kinds(d.Events), err)
	}
}

func TestAnExpiredPolicyOpensNoGrant(t *testing.T) {
	dep := newDeployment(t)
	p := dep.signRequest("alice", "root", "db1")
	dep.accept(p)
	dep.accept(dep.signApproval("bob", p))
	doc := dep.draftRevision(changeRole("root", func(r *policy.Role) { r.Approvals.Count = 1 }))
	doc.Expires = dep.now
	dep.accept(signPolicy(t, doc, "dave"))
	if dep.requestOf(p).Grant != nil {
		t.Error("a grant opened under an expired policy")
	}
}

// After two approvals, one policy needs one of them (an earlier window), and the next needs two again.
func TestPolicyChangeNeverExtendsGrantWindow(t *testing.T) {
	dep := newDeployment(t)
	p := dep.signRequest("alice", "root", "db1")
	dep.accept(p)
	dep.accept(dep.signApproval("bob", p))
	dep.now += 200
	dep.accept(dep.signApproval("carol", p))
	approvals := func(n int) func(*policy.Document) {
		return changeRole("root", func(r *policy.Role) { r.Approvals.Count = n })
	}
	if until := dep.requestOf(p).Grant.Until; until != startTime.Add(200+1800) {
		t.Fatalf("until %s", until)
	}
	for _, n := range []int{1, 2} {
		dep.accept(dep.signRevision(approvals(n)))
		if until := dep.requestOf(p).Grant.Until; until != startTime.Add(1800) {
			t.Errorf("with %d approvals needed: until %s", n, until)
		}
	}
}

func TestEventWithOldTimestampDoesNotMoveBrokersTimeBack(t *testing.T) {
	dep := newDeployment(t)
	Evolve(dep.state, &event.RequestExpired{Header: event.Header{V: event.Version,
		Index: dep.state.Index(), At: startTime - 60, Kind: "RequestExpired"}})
	if dep.state.Now() != startTime {
		t.Errorf("now %s", dep.state.Now())
	}
}

func TestASnapshotCannotGiveARequestAnotherID(t *testing.T) {
	dep := newDeployment(t)
	p := dep.signRequest("alice", "root", "db1")
	dep.accept(p)
	data, err := EncodeState(dep.state)
	if err != nil {
		t.Fatal(err)
	}
	id := dep.requestOf(p).ID
	other := broker.StemOf(statement.HashOf(nil)).Request()
	if _, err := DecodeState(bytes.ReplaceAll(data, []byte(id), []byte(other))); err == nil {
		t.Error("accepted")
	}
}

func TestGrantProofWithTooManyDecisionsIsRefused(t *testing.T) {
	dep := newDeployment(t)
	p := dep.signRequest("alice", "db-admin", "db1")
	d := dep.dossier(p, dep.signApproval("bob", p))
	for range broker.MaxDecisions {
		d.Decisions = append(d.Decisions, d.Decisions[0])
	}
	if _, err := broker.Prove(dep.chain, d); broker.KindOf(err) != broker.Invalid {
		t.Error(err)
	}
}

func TestGrantBecomesDueForExpiryExactlyAtTheEndOfItsWindow(t *testing.T) {
	dep := newDeployment(t)
	dep.openGrant()
	if dep.state.Due(startTime.Add(1799)) || !dep.state.Due(startTime.Add(1800)) {
		t.Error("due at the end of the window, not before")
	}
}

// A broker that withholds a grant's end could show the old grant to a machine that joined later.
func TestThreat_HostRefusesGrantRequestedBeforeItsEnrolmentTokenWasSigned(t *testing.T) {
	dep := newDeployment(t)
	p := dep.signRequest("alice", "db-admin", "db1")
	d := dep.dossier(p, dep.signApproval("bob", p))
	host := db1
	for let, void := range map[statement.Time]bool{dep.now - 1: false, dep.now: false, dep.now + 1: true, dep.now +
		600: true} {
		host.Admitted = let
		if _, err := checkOnHost(dep.chain, d, host, dep.now+900); (broker.KindOf(err) == broker.Denied) != void ||
			(!void && err != nil) {
			t.Errorf("let in %d s after it was asked: %v", let-dep.now, err)
		}
	}
}
