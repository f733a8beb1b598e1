//go:build slow

package fsm

import (
	"fmt"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

func TestOneReviewClosesBreakGlassSessionsOf600Hosts(t *testing.T) {
	dep := newDeploymentUnder(t, 5)
	var reports []statement.Hash
	span := statement.BreakglassSpan{First: dep.state.Index()}
	for n := range 600 {
		host := statement.HostName(fmt.Sprint("h", n))
		dep.accept(dep.signEnrolment(host, "db"))
		entered := dep.signReport(host, breakglassReport("e-1", "c1", "dave"))
		span.Last = dep.state.Index()
		reports = append(reports, entered.Hash())
		dep.accept(entered)
		if n < 599 {
			dep.accept(dep.signReport(host, exitReport("e-1")))
		}
		if n == 300 {
			span.Except = []uint64{dep.state.Index()}
			dep.accept(dep.signReport("db1", gapReport("e-1")))
		}
	}
	review := func(by statement.Person, span statement.BreakglassSpan) statement.Proof {
		return dep.sign(statement.Review{Head: dep.head(statement.KindReview, by), Entry: statement.SumOfBreakglass(reports),
			Span: &span, Reason: "the drill"}, key(string(by)))
	}
	if d, err := dep.file(review("frank", span)); broker.KindOf(err) != broker.Invalid || len(d.Events) > 0 {
		t.Errorf("under rules 5: %v, %v", kinds(d.Events), err)
	}
	dep.accept(dep.signRulesRaise("dave", 6))
	dep.refuse(broker.Conflict, review("frank", span)) // somebody is still in the last host
	dep.accept(dep.signReport("h599", exitReport("e-1")))
	dep.refuse(broker.Denied, review("dave", span))
	dep.refuse(broker.Missing, review("alice", span))
	dep.refuse(broker.Missing, review("frank", statement.BreakglassSpan{First: span.First, Last: span.Last})) // he did not see the gap
	d, err := dep.file(review("frank", span))
	if left := dep.fromSnapshot().BreakglassSessions(); err != nil || len(d.Events) != 600 || len(left) != 1 || left[0].Host != "db1" {
		t.Errorf("%v, %d events; %d entries are left", err, len(d.Events), len(left))
	}
}
