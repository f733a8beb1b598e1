//go:build soak

package soak

import "testing"

func TestTheTagTurnsItOn(t *testing.T) {
	if !On {
		t.Error("make soak runs the randomised tests only briefly")
	}
}
