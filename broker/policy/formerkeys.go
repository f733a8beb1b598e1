package policy

import (
	"slices"

	"pim-ssh/broker/statement"
)

// LastOwner returns who holds a key in the newest revision that lists it, and that revision; 0 if none does.
func (c Chain) LastOwner(key statement.Key) (statement.Person, uint64) {
	for _, link := range slices.Backward(c.links) {
		if owner, listed := link.doc.KeyOwner(key); listed {
			return owner, link.doc.Revision
		}
	}
	return "", 0
}
