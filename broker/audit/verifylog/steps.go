package verifylog

import (
	"slices"

	"pim-ssh/broker/audit/tiles"
)

// step is how many events' hashes a verification has in memory at most: 64 MB.
const step = 1 << 20

// readInSteps is tiles.ReadAfter for a record of any length. It passes the tree of each step but the last to done.
func readInSteps(r Record, step uint64, take func(uint64, []byte), done func(*tiles.Tree)) (*tiles.Tree, error) {
	from := r.From.Edge()
	for from.Size+step < r.Signed.Size {
		to, err := tiles.EdgeAt(r.Source, r.Signed.LogHead, from.Size+step)
		if err != nil {
			break // reading the rest at once names the tile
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

// forgetClaims forgets the claims that a tree bears out.
func (run *verification) forgetClaims(tree *tiles.Tree) {
	run.claims = slices.DeleteFunc(run.claims, func(c claim) bool {
		own, reaches := tree.Head(c.head.Size)
		return c.head.Size <= c.index && reaches && own == c.head
	})
}
