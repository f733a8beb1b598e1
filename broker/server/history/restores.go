package history

import "pim-ssh/broker/rules/event"

// addOldRestores searches one more batch of events for restores from backup, and adds them to the index. The caller
// holds h.mu.
//
// It is needed once after an upgrade, because releases before 0.5.0 left restores out of the index. Auditors find
// restores through the index, so their verdicts would ignore the time that such a restore lost.
func (h *History) addOldRestores() error {
	x := h.derived.Index
	add := func(position uint64, leaf []byte) {
		if event.MayBeKind(leaf, "EpochBegun") {
			x.Keys.add(position)
		}
	}

	if h.searched < h.log.First() {
		archived, err := h.log.ArchiveSnapshot()
		if err != nil {
			return err
		}
		for _, kept := range archived.Kept() {
			add(kept.Index, kept.Leaf)
		}
		h.searched = archived.Size()
	}

	end := h.derived.Detector.Events
	if h.searched >= end {
		x.ListsRestores = true
		return nil
	}
	leaves, _, err := h.log.Events(h.searched, int(min(batchSize, end-h.searched)))
	for _, leaf := range leaves {
		add(h.searched, leaf)
		h.searched++
	}
	return err
}
