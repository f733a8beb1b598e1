// Package outcomes has one test of each outcome, for the test of .ci/suite.
package outcomes

import "testing"

func TestPasses(t *testing.T) {}
func TestFails(t *testing.T)  { t.Error("as it should") }
func TestSkips(t *testing.T)  { t.Skip() }

func TestHangs(t *testing.T) { <-t.Context().Done() }
