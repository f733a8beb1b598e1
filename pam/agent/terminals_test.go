package agent

import (
	"log/slog"
	"strings"
	"testing"
)

// The loop that ends grants calls Notify, and must never wait for a terminal.
func TestAFullQueueOfNoticesHoldsNobodyUp(t *testing.T) {
	var journal strings.Builder
	n := newNotifier(slog.New(slog.NewTextHandler(&journal, nil)))
	for range maxNotices + 1 {
		n.notify(nil, "your window ends")
	}
	if len(n.notices) != maxNotices || strings.Count(journal.String(), "dropped a warning") != 1 {
		t.Errorf("%d wait: %s", len(n.notices), &journal)
	}
}
