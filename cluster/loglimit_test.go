package cluster

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"
)

// deletions is a raft log store that records the ranges that are deleted from it.
type deletions struct {
	raft.LogStore
	ranges [][2]uint64
}

func (d *deletions) DeleteRange(first, last uint64) error {
	d.ranges = append(d.ranges, [2]uint64{first, last})
	return d.LogStore.DeleteRange(first, last)
}

func TestRaftLogIsDeletedInBatchesOnlyWhenDeletingFromItsStart(t *testing.T) {
	const step = deleteStep
	for asked, want := range map[[2]uint64][][2]uint64{
		{1, step}:       {{1, step}},
		{1, 2*step + 1}: {{1, step}, {step + 1, 2 * step}, {2*step + 1, 2*step + 1}},
		{5, 3 * step}:   {{5, 3 * step}},
	} {
		log := &deletions{LogStore: raft.NewInmemStore()}
		for index := range uint64(3 * step) {
			log.StoreLog(&raft.Log{Index: index + 1})
		}
		if err := (steppedLog{log}).DeleteRange(asked[0], asked[1]); err != nil || !slices.Equal(log.ranges, want) {
			t.Errorf("%v was deleted as %v: %v", asked, log.ranges, err)
		}
	}
}
