package policy

import "pim-ssh/broker/statement"

// UnverifiedNext returns the chain as it would be with one more revision, without checking any signatures. It lets a
// steward see the effects before signing. The result must never be saved, or used to give access.
func UnverifiedNext(c Chain, doc *Document, p statement.Proof) Chain {
	return c.with(doc, p, unsigned)
}
