package fsm

import (
	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
)

// announceDrill only records the statement. The entries of a drill wait for a review as all others do.
func (t *transition) announceDrill(d statement.Drill, p statement.Proof) error {
	if doc := t.chain.Current(); !doc.Operator(d.Person) && !doc.Auditor(d.Person) {
		return broker.Refuse(broker.Denied, "alerts-not-allowed", d.Person)
	}
	t.addEvent(&event.DrillAnnounced{Person: d.Person, Proof: p})
	return nil
}
