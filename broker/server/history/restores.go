package history

import (
	"slices"

	"pim-ssh/broker/event"
)

// AddMissingRestores completes an index that a release before 0.5.0 began, which does not list restores from backup.
// Auditors find restores through the index, so their verdicts would ignore the time that such a restore lost.
//
// newest is the index of the last restore in the audit log, or 0. Every restore builds a new index, so one that lists
// the last restore lists them all.
func (h *History) AddMissingRestores(newest uint64) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	listed := slices.Collect(h.derived.Index.Keys.all)
	if newest == 0 || newest >= h.derived.Detector.Events || slices.Contains(listed, newest) {
		return nil
	}

	add := func(index uint64, leaf []byte) {
		if event.MayBeKind(leaf, "EpochBegun") {
			listed = append(listed, index)
		}
	}
	archived, err := h.log.Carryover()
	if err != nil {
		return err
	}
	for _, kept := range archived.Kept() {
		add(kept.Index, kept.Leaf)
	}
	for next := archived.Size(); next <= newest; {
		leaves, _, err := h.log.Events(next, batchSize)
		if err != nil || len(leaves) == 0 {
			return err
		}
		for _, leaf := range leaves {
			add(next, leaf)
			next++
		}
	}

	slices.Sort(listed)
	h.derived.Index.Keys = indexes{}
	for _, index := range listed {
		h.derived.Index.Keys.add(index)
	}
	return nil
}
