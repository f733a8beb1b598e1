//go:build lab && platforms

package lab

import "testing"

func TestQuickstartOnDebianTesting(t *testing.T) {
	t.Parallel()
	followQuickstart(t, "forky")
}
