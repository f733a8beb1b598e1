package eventcheck

import (
	"cmp"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// CheckRequest checks the events of a request that was not granted, and returns the first problem.
func CheckRequest(trust hostverify.Trust, about Subject, events []event.Event) error {
	c := New(trust)
	var d broker.Dossier
	for _, ev := range events {
		wrong := c.Check(ev, about)
		// Check the message's age too, or brokers could log an old request or denial again in another period.
		if p, isSigned := event.ProofOf(ev); isSigned && wrong == nil {
			o, _ := statement.Open(p) // Check has verified it
			wrong = asSigned(isFresh(o.Body, ev))
		}
		switch e := ev.(type) {
		case *event.RequestFiled:
			d.Request = e.Proof
		case *event.DecisionFiled:
			d.Decisions = append(d.Decisions, e.Proof)
		case *event.RequestDenied, *event.RequestWithdrawn, *event.RequestExpired:
			wrong = cmp.Or(wrong, c.checkOnce("ended"))
		default: // only a grant has other events
			wrong = errOutOfPlace
		}
		if wrong != nil {
			return fmt.Errorf("event %d: %w", ev.Head().Index, wrong)
		}
	}
	return hostverify.CheckApprovals(trust, d)
}
