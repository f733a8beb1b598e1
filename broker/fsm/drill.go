package fsm

import (
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
)

// announceDrill only records the statement. The entries of a drill wait for a review as all others do.
func (t *transition) announceDrill(d statement.Drill, p statement.Proof) error {
	if err := t.requireOperatorOrAuditor(); err != nil {
		return err
	}
	t.addEvent(&event.DrillAnnounced{Person: d.Person, Proof: p})
	return nil
}
