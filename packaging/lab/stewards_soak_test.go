//go:build lab && soak

package lab

import "testing"

// Each revision is ten times as large as any other statement may be.
func TestCustodiansCanReplaceLostStewardInPolicyOf5000Users(t *testing.T) {
	parallel(t)
	lostStewards(t, 5000)
}
