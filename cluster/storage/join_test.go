package storage

import (
	"os"
	"path/filepath"
	"testing"
)

func TestDataSetAsideTwiceInOneSecondGoesToSeparateDirectories(t *testing.T) {
	dir := t.TempDir()
	moved := map[string]string{}
	for _, content := range []string{"first", "second"} {
		if err := os.WriteFile(filepath.Join(dir, RaftFile), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		to, err := Quarantine(dir, filepath.Join(dir, "quarantine"), 1_800_000_000)
		if err != nil {
			t.Fatal(err)
		}
		moved[content] = filepath.Join(to, RaftFile)
	}
	for content, path := range moved {
		if got, err := os.ReadFile(path); string(got) != content {
			t.Errorf("%s has %q, want %q: %v", path, got, content, err)
		}
	}
}
