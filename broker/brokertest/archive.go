package brokertest

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// WithArchive lets operators archive what is a second old.
func WithArchive(doc *policy.Document) {
	doc.V = max(doc.V, 5)
	doc.Archive = &policy.Archive{At: "/srv/archive", Keep: 1}
}

// Carryover is a *carryover.Carryover. That package imports fsm, whose tests import this one.
type Carryover interface {
	Statement(statement.Head) statement.Archive
}

// Archive returns dave's statement that a carryover's events are archived. Edit may change it before it is signed.
func (d *Deployment) Archive(c Carryover, edit func(*statement.Archive)) statement.Proof {
	d.T.Helper()
	a := c.Statement(d.Head(statement.KindArchive, "dave"))
	if edit != nil {
		edit(&a)
	}
	return d.Sign(a, "dave")
}
