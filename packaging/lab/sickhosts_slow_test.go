//go:build lab && slow

package lab

import (
	"slices"
	"testing"
)

// TestFaultyHostsDegradeOnlyAsDocumentedInTheSlowScenarios runs the rows of the table that
// TestFaultyHostsDegradeOnlyAsDocumentedInTheQuickScenarios leaves out. It keeps two cores busy by itself.
func TestFaultyHostsDegradeOnlyAsDocumentedInTheSlowScenarios(t *testing.T) {
	checkSicknesses(t, 8, func(s sickness) bool { return !s.quick })
}

// canEase reports whether the row's shortage eases when some process happens to end or to close a file. The checks in
// worse can then pass.
func (s sickness) canEase() bool {
	return slices.Contains([]string{"pids:5", "fds:0", "agent:no-fds"}, s.conditions)
}

// TestFaultyHostsDegradeOnlyAsDocumentedInTheQuickScenarios runs a few rows of the table.
// TestFaultyHostsDegradeOnlyAsDocumentedInTheSlowScenarios runs the others.
func TestFaultyHostsDegradeOnlyAsDocumentedInTheQuickScenarios(t *testing.T) {
	parallel(t)
	checkSicknesses(t, 3, func(s sickness) bool { return s.quick })
}
