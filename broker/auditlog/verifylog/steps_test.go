package verifylog

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"testing/fstest"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

func TestLongAuditLogIsReadAndVerifiedInBatches(t *testing.T) {
	var leaves [][]byte
	for i := range 5*logtree.Width + 7 {
		leaves = append(leaves, fmt.Appendf(nil, "leaf %d.", i))
	}
	files := fstest.MapFS{}
	head, grown, err := tiles.Grow(statement.LogHead{}, tiles.FromFS(files), leaves)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range grown {
		files[f.Path] = &fstest.MapFile{Data: f.Data}
	}
	r := AuditLog{Source: tiles.FromFS(files), Signed: logtree.Signed{Checkpoint: logtree.Checkpoint{LogHead: head}}}
	early, _ := tiles.EdgeAt(r.Source, head, logtree.Width)
	run := &verification{claims: []claim{{index: 300, head: early.LogHead}, {index: 301, head: statement.LogHead{Size: 5}}}}
	taken := 0
	tree, err := readInSteps(r, 2*logtree.Width, func(index uint64, leaf []byte) {
		if bytes.Equal(leaf, leaves[taken]) && index == uint64(taken) {
			taken++
		}
	}, run.forgetClaims)
	if own, _ := tree.Head(logtree.Width); err != nil || taken != len(leaves) || own != early.LogHead {
		t.Fatalf("%d leaves in order, the early head %v: %v", taken, own, err)
	}
	run.findDisputes(tree)
	if left := run.result.Disputes; len(left) != 1 || left[0].index != 301 {
		t.Errorf("the claims %v are left", left)
	}
	for _, name := range []string{"tile/entries/002", "tile/0/001", "tile/1/000.p/5"} {
		data := files[name].Data
		data[len(data)-1] ^= 1
		var fault *tiles.Fault
		if _, err := readInSteps(r, 2*logtree.Width, func(uint64, []byte) {}, run.forgetClaims); !errors.As(err, &fault) || fault.Where != name {
			t.Errorf("%s was changed: got %v", name, err)
		}
		data[len(data)-1] ^= 1
	}
}
