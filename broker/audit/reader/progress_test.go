package reader

import (
	"testing"

	"pim-ssh/broker/audit"
)

type countedSteps int

func (c *countedSteps) Add(steps int) { *c += countedSteps(steps) }
func (*countedSteps) Done()           {}

func TestProgressCountsTheEventsOfBundles(t *testing.T) {
	var steps countedSteps
	source := withProgress(func(string) ([]byte, error) { return nil, nil }, &steps)
	for _, name := range []string{"checkpoint", "tile/0/000", "tile/entries/000"} {
		source(name)
	}
	if steps != audit.Width {
		t.Errorf("it counts %d events", steps)
	}
}
