package main

import (
	"bufio"
	"io"
	"log/slog"
	"strings"
	"testing"
)

func TestLoggingDoesNotWaitForAJournalThatHangs(t *testing.T) {
	journal, socket := io.Pipe()
	defer journal.Close()
	log := withQueue(slog.New(slog.NewTextHandler(socket, nil))).With("host", "db1")
	for range 2 * maxQueuedLines {
		log.Info("flood")
	}
	log.Log(t.Context(), slog.LevelError+4, "alert")

	hasAlert := false
	for lines := bufio.NewScanner(journal); lines.Scan() && !strings.Contains(lines.Text(), "dropped log lines"); {
		hasAlert = hasAlert || strings.Contains(lines.Text(), "msg=alert host=db1")
	}
	if !hasAlert {
		t.Error("the alert was lost")
	}
}
