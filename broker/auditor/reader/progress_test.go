package reader

import (
	"testing"

	"pim-ssh/broker/protocol/logtree"
)

type countedSteps int

func (c *countedSteps) Add(steps int) { *c += countedSteps(steps) }
func (*countedSteps) Done()           {}

func TestProgressCountsTheEventsInEachDownloadedLogFile(t *testing.T) {
	var steps countedSteps
	source := withProgress(func(string) ([]byte, error) { return nil, nil }, &steps)
	for _, name := range []string{"checkpoint", "tile/0/000", "tile/entries/000"} {
		source(name)
	}
	if steps != logtree.Width {
		t.Errorf("it counts %d events", steps)
	}
}

func TestAuditQueryReportsProgress(t *testing.T) {
	h := newSignedHistory(t, 1, 1)
	s := h.selection(t, Selection{}, h.serveAll(t, h.Events))
	var steps countedSteps
	s.logs.config.Progress = func(string, uint64) Progress { return &steps }
	must(s.Answer(t.Context(), nil))
	if steps == 0 {
		t.Error("the progress never advanced")
	}
}
