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

func TestSudoLogOfEarlierReleaseIsMigratedOnce(t *testing.T) {
	agentDir, err := storage.NewAgentDir(t.TempDir(), slog.New(slog.DiscardHandler), time.Now)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "sudo.json")
	err = errors.Join(agentDir.Put([]byte("taken\n"), storage.SudoTakenFile), agentDir.Put([]byte("unread\n"), "sudo.json"),
		prepareSudoLog(path, agentDir), prepareSudoLog(path, agentDir))
	if got, _ := os.ReadFile(path); err != nil || string(got) != "taken\nunread\n" {
		t.Errorf("the log has %q: %v", got, err)
	}
}
