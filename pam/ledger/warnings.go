package ledger

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"pim-ssh/pam/finding"
)

// Warnings are findings that parts of the agent make while it runs, one for each id. The zero value has none. It is
// safe for concurrent use.
type Warnings struct {
	mu   sync.Mutex
	byID map[finding.ID]finding.Finding
}

// Set adds a warning, or replaces the one with the same id.
func (w *Warnings) Set(f finding.Finding) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byID == nil {
		w.byID = map[finding.ID]finding.Finding{}
	}
	w.byID[f.ID] = f
}

// Clear removes the warning with this id, if there is one.
func (w *Warnings) Clear(id finding.ID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.byID, id)
}

// All returns the warnings, sorted by id.
func (w *Warnings) All() []finding.Finding {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.SortedFunc(maps.Values(w.byID), func(a, b finding.Finding) int { return cmp.Compare(a.ID, b.ID) })
}
