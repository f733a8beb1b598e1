package tiles

import (
	"strconv"
	"testing"

	"pim-ssh/broker/protocol/logtree"
)

// The sizes are those at which a level gets its first hash, or a full tile.
func TestMerkleTreeCanBeExtendedFromItsRightEdgeAlone(t *testing.T) {
	whole := &Tree{}
	resumed := &Tree{}
	for _, size := range []uint64{logtree.Width, 3 * logtree.Width, logtree.Width * logtree.Width, logtree.Width * (logtree.Width + 2)} {
		for whole.Size() < size {
			leaf := strconv.AppendUint(nil, whole.Size(), 10)
			whole.Add(leaf)
			resumed.Add(leaf)
		}
		edge, err := resumed.Edge()
		if want, _ := whole.Head(size); err != nil || edge.LogHead != want || edge.Check() != nil {
			t.Fatalf("%d leaves: head %v, want %v; %v, %v", size, edge.LogHead, want, err, edge.Check())
		}
		resumed = TreeAfter(edge, nil)
	}
	edge, _ := resumed.Edge()
	for name, tile := range edge.Tiles {
		tile[0] ^= 1
		if edge.Check() == nil {
			t.Errorf("%s was altered unnoticed", name)
		}
		tile[0] ^= 1
	}
}
