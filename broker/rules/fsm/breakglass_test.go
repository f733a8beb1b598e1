package fsm

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// breakglassReport returns a host's report that these custodians began a break-glass session.
func breakglassReport(session string, custodians ...string) statement.Report {
	r := statement.Report{What: statement.HostEntered, Service: "sshd", Account: "breakglass", Session: session}
	for _, name := range custodians {
		r.Items = append(r.Items, statement.ItemCustodian+name+": "+publicKeyOf("custodian "+name).Fingerprint())
	}
	return r
}

func exitReport(session string) statement.Report {
	return statement.Report{What: statement.HostLeft, Service: "sshd", Account: "breakglass", Session: session,
		Items: []string{fmt.Sprint(statement.ItemRecording, "/var/log/pim-ssh/1: ", statement.HashOf([]byte(session)))}}
}

func gapReport(session string) statement.Report {
	return statement.Report{What: statement.HostEntered, Service: "pim-hostd", Session: session,
		Items: []string{"missing: " + session}}
}

// signBreakglassReview signs a user's review of the break-glass session that the given report began.
func (dep *deployment) signBreakglassReview(person statement.Person, entry statement.Proof) statement.Proof {
	dep.t.Helper()
	return dep.sign(statement.Review{Head: dep.head(statement.KindReview, person), Entry: entry.Hash(),
		Reason: "read the recording"}, key(string(person)))
}

// addBreakglassSessions adds three break-glass sessions: one reviewed, one ended and one still open. It also reports a
// missing session and a drill.
func addBreakglassSessions(_ *testing.T, dep *deployment) {
	reviewed := dep.signReport("db1", breakglassReport("e-1", "c1", "c2"))
	dep.accept(reviewed)
	dep.refuse(broker.Conflict, dep.signBreakglassReview("frank", reviewed))
	dep.accept(dep.signReport("db1", exitReport("e-1")))
	dep.accept(dep.signBreakglassReview("frank", reviewed))
	dep.accept(dep.signReport("db1", breakglassReport("e-2", "c1", "c3")))
	dep.accept(dep.signReport("db1", exitReport("e-2")))
	dep.accept(dep.signReport("web1", statement.Report{What: statement.HostEntered, Service: "login", Account: "root",
		Session: "e-1", Items: []string{"tty: tty1"}}))
	dep.accept(dep.signReport("db1", gapReport("e-3")))
	dep.accept(dep.signReport("db1", statement.Report{What: statement.HostDrilled, Service: "pim-hostd"}))
}

func TestBreakGlassSessionStaysListedUntilAdminReviewsIt(t *testing.T) {
	for name, c := range map[string]struct {
		person statement.Person
		over   bool
		kind   broker.Kind // "": it is closed
	}{
		"an auditor":                    {"frank", true, ""},
		"an operator":                   {"dave", true, ""},
		"an auditor, before it is over": {"frank", false, broker.Conflict},
		"an approver":                   {"bob", true, broker.Missing},
	} {
		t.Run(name, func(t *testing.T) {
			dep := newFourBrokers(t)
			p := dep.signReport("db1", breakglassReport("e-1", "c1", "c2"))
			dep.accept(p)
			if c.over {
				dep.accept(dep.signReport("db1", exitReport("e-1")))
			}
			if open := dep.state.BreakglassSessions(); len(open) != 1 || open[0].Host != "db1" || open[0].Session != "e-1" ||
				(open[0].Left > 0) != c.over {
				t.Fatalf("%+v", open)
			}
			review := dep.signBreakglassReview(c.person, p)
			if c.kind != "" {
				dep.refuse(c.kind, review)
			} else {
				dep.accept(review)
				dep.refuse(broker.Missing, dep.signBreakglassReview(c.person, p))
			}
			if open := len(dep.state.BreakglassSessions()); (open == 0) != (c.kind == "") {
				t.Errorf("%d open", open)
			}
		})
	}
}

func TestCustodianCannotReviewOwnBreakGlassSession(t *testing.T) {
	dep := newFourBrokers(t)
	p := dep.signReport("db1", breakglassReport("e-1", "c1", "dave"))
	dep.accept(p)
	dep.accept(dep.signReport("db1", exitReport("e-1")))
	dep.refuse(broker.Denied, dep.signBreakglassReview("dave", p))
	dep.accept(dep.signBreakglassReview("frank", p))
}

// A host that died, or whose agent did, reports no end.
func TestBreakGlassSessionWithoutEndCanBeReviewedAfterOneDay(t *testing.T) {
	dep := newFourBrokers(t)
	p := dep.signReport("db1", breakglassReport("e-1", "c1", "c2"))
	dep.accept(p)
	dep.now = dep.now.Add(statement.Day - 1)
	dep.refuse(broker.Conflict, dep.signBreakglassReview("frank", p))
	dep.now++
	dep.accept(dep.signBreakglassReview("frank", p))
}

// The policy allows sessions of two days, so the review has to wait that long.
func TestBreakGlassSessionCannotBeReviewedWhileItMayStillRun(t *testing.T) {
	dep := newDeployment(t)
	dep.accept(dep.signRevision(func(doc *policy.Document) {
		addCustodians(doc)
		doc.Breakglass.Longest = 2 * statement.Day
	}))
	p := dep.signReport("db1", breakglassReport("e-1", "c1", "c2"))
	dep.accept(p)
	dep.now = dep.now.Add(2*statement.Day - 1)
	dep.refuse(broker.Conflict, dep.signBreakglassReview("frank", p))
	dep.now++
	dep.accept(dep.signBreakglassReview("frank", p))
}

func TestGapInBreakGlassReportsCanBeReviewedImmediately(t *testing.T) {
	dep := newFourBrokers(t)
	p := dep.signReport("db1", gapReport("e-4"))
	dep.accept(p)
	dep.accept(dep.signBreakglassReview("dave", p))
}

// The entries of a removed host still wait for a review. The next machine with that name has its own.
func TestBreakGlassSessionsStillAwaitReviewAfterHostRemoval(t *testing.T) {
	dep := newFourBrokers(t)
	first := dep.signReport("db1", breakglassReport("e-1", "c1", "c2"))
	dep.accept(first)
	dep.accept(dep.signRemoval("dave", "db1"))
	dep.accept(dep.signEnrolmentWith("db1", "db1 again", dep.signToken("db1", "db", "dave")))
	r := breakglassReport("e-1", "c2", "c3")
	r.Head = dep.head(statement.KindReport, "")
	r.Host = "db1"
	r.Sequence = 1
	r.At = dep.now
	second := dep.sign(r, key("db1 again identity"))
	dep.accept(second)
	l := exitReport("e-1")
	l.Head = dep.head(statement.KindReport, "")
	l.Host = "db1"
	l.Sequence = 2
	l.At = dep.now
	dep.accept(dep.sign(l, key("db1 again identity")))
	open := dep.state.BreakglassSessions()
	if len(open) != 2 || open[0].Report != first.Hash() || open[0].Left != 0 || open[1].Report != second.Hash() ||
		open[1].Left == 0 {
		t.Errorf("%+v", open)
	}
}

// A compromised host can report a thousand entries. A broker keeps a limited number and counts the rest.
func TestThreat_StoredBreakGlassSessionsPerHostAreBounded(t *testing.T) {
	dep := newFourBrokers(t)
	for i := range MaxBreakglassSessions + 7 {
		dep.accept(dep.signReport("db1", breakglassReport(fmt.Sprintf("e-%d", i+1), "c1", "c2")))
	}
	dep.accept(dep.signReport("db2", breakglassReport("e-1", "c1", "c2")))
	open := dep.state.BreakglassSessions()
	if len(open) != MaxBreakglassSessions+1 || open[MaxBreakglassSessions-1].More != 7 ||
		open[MaxBreakglassSessions].Host != "db2" ||
		open[MaxBreakglassSessions].More != 0 {
		t.Errorf("%d entries, the last %+v", len(open), open[len(open)-2:])
	}
}

func TestSnapshotIncludesBreakGlassSessions(t *testing.T) {
	dep := newFourBrokers(t)
	addBreakglassSessions(t, dep)
	restored := dep.fromSnapshot()
	want := dep.state.BreakglassSessions()
	if diff := cmp.Diff(want, restored.BreakglassSessions(), cmpopts.IgnoreUnexported(BreakglassSession{})); diff != "" ||
		restored.Digest() != dep.state.Digest() || len(want) != 3 {
		t.Errorf("%d entries: %s", len(want), diff)
	}
	before := dep.state.Digest()
	dep.accept(dep.signReport("web1", statement.Report{What: statement.HostLeft, Service: "login", Account: "root",
		Session: "e-1"}))
	at := slices.IndexFunc(dep.state.BreakglassSessions(), func(e BreakglassSession) bool { return e.Host == "web1" })
	if dep.state.Digest() == before || dep.state.BreakglassSessions()[at].Left == 0 {
		t.Error("the end of an entry changes nothing")
	}
}
