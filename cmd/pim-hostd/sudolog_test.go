package main

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"pim-ssh/pam/storage"
)

func TestSudoLinesOfAnEarlierReleaseAreMovedOnce(t *testing.T) {
	spool, err := storage.NewSpool(t.TempDir(), slog.New(slog.DiscardHandler), time.Now)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "sudo.json")
	err = errors.Join(spool.Put([]byte("taken\n"), storage.SudoTakenFile), spool.Put([]byte("unread\n"), "sudo.json"),
		prepareSudoLog(path, spool), prepareSudoLog(path, spool))
	if got, _ := os.ReadFile(path); err != nil || string(got) != "taken\nunread\n" {
		t.Errorf("the log has %q: %v", got, err)
	}
}
