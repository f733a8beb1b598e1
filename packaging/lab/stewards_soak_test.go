//go:build lab && soak

package lab

import "testing"

// Each revision is ten times as large as any other statement may be.
func TestLostStewardsOf5000People(t *testing.T) {
	parallel(t)
	lostStewards(t, 5000)
}
