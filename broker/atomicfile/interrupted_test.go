package atomicfile

import (
	"os"
	"path/filepath"
	"testing"
)

// TestNextWriteRemovesWhatAnInterruptedOneLeft: at most one temporary file stays for each path.
func TestNextWriteRemovesWhatAnInterruptedOneLeft(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s-1.json")
	left := filepath.Join(filepath.Dir(path), ".tmp-s-1.json~")
	if err := os.WriteFile(left, []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := WriteNoSync(path, []byte("whole")); err != nil {
		t.Fatal(err)
	}
	entries, err := os.ReadDir(filepath.Dir(path))
	if err != nil || len(entries) != 1 || entries[0].Name() != "s-1.json" {
		t.Errorf("%v, %v", entries, err)
	}
}
