//go:build soak

package soak

import "testing"

func TestSoakBuildTagEnablesSoakMode(t *testing.T) {
	if !On {
		t.Error("make soak runs the randomised tests only briefly")
	}
}
