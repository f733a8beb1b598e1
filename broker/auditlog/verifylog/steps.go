package verifylog

import (
	"slices"

	"pim-ssh/broker/auditlog/tiles"
)

// step is the maximum number of events whose hashes a verification holds in memory, which takes 64 MB.
const step = 1 << 20

// readInSteps is like tiles.ReadAfter, but limits memory use by reading a fixed number of events in each step. After
// every step but the last, it passes that step's tree to the done callback.
func readInSteps(r AuditLog, step uint64, take func(uint64, []byte), done func(*tiles.Tree)) (*tiles.Tree, error) {
	from := r.From.Edge()
	for from.Size+step < r.Signed.Size {
		to, err := tiles.EdgeAt(r.Source, r.Signed.LogHead, from.Size+step)
		if err != nil {
			break // the ReadAfter call after the loop will report which tile is wrong
		}
		tree, err := tiles.ReadAfter(from, to.Over(r.Source), to.LogHead, take)
		if err != nil {
			return tree, err
		}
		done(tree)
		from = to
	}
	return tiles.ReadAfter(from, r.Source, r.Signed.LogHead, take)
}

// forgetClaims checks the tree heads that hosts say they were shown. It removes from run.claims those that agree with
// this tree, since they need no further check.
func (run *verification) forgetClaims(tree *tiles.Tree) {
	run.claims = slices.DeleteFunc(run.claims, func(c claim) bool {
		own, reaches := tree.Head(c.head.Size)
		return c.head.Size <= c.index && reaches && own == c.head
	})
}
