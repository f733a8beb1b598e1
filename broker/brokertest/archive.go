package brokertest

import (
	"pim-ssh/broker/audit/carryover"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// WithArchive lets operators archive what is a second old.
func WithArchive(doc *policy.Document) {
	doc.V, doc.Archive = max(doc.V, 5), &policy.Archive{At: "/srv/archive", Keep: 1}
}

// CarryoverAfter returns the carryover of the whole bundles among the leaves behind another, which may be nil.
func (d *Deployment) CarryoverAfter(from *carryover.Carryover, leaves [][]byte) *carryover.Carryover {
	d.T.Helper()
	b, err := carryover.NewBuilder(from)
	d.must(err)
	for _, leaf := range leaves[:len(leaves)-len(leaves)%statement.ArchiveStep] {
		d.must(b.Add(leaf))
	}
	c, err := b.Carryover()
	d.must(err)
	return c
}

// Archive returns dave's statement that a carryover's events are archived. Edit may change it before it is signed.
func (d *Deployment) Archive(c *carryover.Carryover, edit func(*statement.Archive)) statement.Proof {
	d.T.Helper()
	a := c.Statement(d.Head(statement.KindArchive, "dave"))
	if edit != nil {
		edit(&a)
	}
	return d.Sign(a, "dave")
}
