package fsm

import (
	"slices"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

func (dep *deployment) signDrill(by statement.Person) statement.Proof {
	return dep.sign(statement.Drill{Head: dep.head(statement.KindDrill, by), On: "db1",
		Custodians: []statement.Person{"c1", "c2"}}, key(string(by)))
}

func TestOnlyOperatorsAndAuditorsMayAnnounceBreakGlassDrills(t *testing.T) {
	dep := newDeploymentUnder(t, 5)
	if d, err := dep.file(dep.signDrill("dave")); broker.KindOf(err) != broker.Invalid || len(d.Events) > 0 {
		t.Errorf("under rules 5: %v, %v", kinds(d.Events), err)
	}
	dep.accept(dep.signRulesRaise("dave", 6))
	dep.refuse(broker.Denied, dep.signDrill("alice"))
	for _, by := range []statement.Person{"dave", "frank"} {
		d, err := dep.file(dep.signDrill(by))
		if err != nil || !slices.Equal(kinds(d.Events), []broker.EventKind{"DrillAnnounced"}) {
			t.Errorf("%s: %v, %v", by, kinds(d.Events), err)
		}
	}
}
