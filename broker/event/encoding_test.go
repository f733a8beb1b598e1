package event

import (
	"os"
	"testing"
)

// The tests of package fsm compare each file with an event that they make happen.
func TestEveryKindOfEventHasAGoldenFile(t *testing.T) {
	for kind := range eventTypes {
		if _, err := os.Stat("../fsm/testdata/events/" + string(kind) + ".json"); err != nil {
			t.Error(err)
		}
	}
}
