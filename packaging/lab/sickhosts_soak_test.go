//go:build lab && soak

package lab

import "testing"

// TestSickHosts runs the rows of the table that TestSomeSickHosts leaves out. It keeps two cores busy by itself.
func TestSickHosts(t *testing.T) {
	checkSicknesses(t, 8, func(s sickness) bool { return !s.quick })
}
