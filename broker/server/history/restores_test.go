package history

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/rules/event"
)

func TestEarlierRestoresAreAddedToIndexSavedByOlderRelease(t *testing.T) {
	l := newRoutine(t)
	h := l.runner(t)
	var restores []uint64
	restore := func() {
		restores = append(restores, uint64(len(l.Events)))
		l.Add(&event.EpochBegun{Epoch: uint64(len(restores)), Rules: event.Rules, Person: "dave"})
		l.addDays(5)
	}
	restore()
	l.drop(t, h)
	restore()
	restore()
	must(t, h.CatchUp(t.Context()))

	// Save the index as 0.4.0 did.
	h.derived.Index.Keys = indexes{}
	h.derived.Index.ListsRestores = false
	must(t, h.save(h.File))
	restore()

	upgraded := l.runner(t)
	must(t, upgraded.Load(h.File))
	must(t, upgraded.CatchUp(t.Context()))
	if diff := cmp.Diff(restores, slices.Collect(upgraded.derived.Index.Keys.all)); diff != "" {
		t.Errorf("the restores in the index (-want +got):\n%s", diff)
	}
}
