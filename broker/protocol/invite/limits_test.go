package invite

import "testing"

// SetHistoryLimits lowers the limits of a history for one test.
func SetHistoryLimits(t *testing.T, revisions, size int) {
	usualRevisions := maxRevisions
	usualSize := maxHistorySize
	t.Cleanup(func() {
		maxRevisions = usualRevisions
		maxHistorySize = usualSize
	})
	maxRevisions = uint64(revisions)
	maxHistorySize = size
}
