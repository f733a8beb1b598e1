package history

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/event"
)

func TestRestoresAreAddedToAnIndexThatLacksThem(t *testing.T) {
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

	h.derived.Index.Keys = indexes{} // as 0.4.0 saved it
	must(t, h.AddMissingRestores(restores[2]))
	if diff := cmp.Diff(restores, slices.Collect(h.derived.Index.Keys.all)); diff != "" {
		t.Errorf("the restores in the index (-want +got):\n%s", diff)
	}
}
