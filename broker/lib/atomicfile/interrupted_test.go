package atomicfile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// TestNextWriteRemovesTempFileOfInterruptedWrite: at most one temporary file stays for each path.
func TestNextWriteRemovesTempFileOfInterruptedWrite(t *testing.T) {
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

func TestFailedStreamingWriteLeavesTheOldFileUnchanged(t *testing.T) {
	path := filepath.Join(t.TempDir(), "backup")
	broken := errors.New("broken")
	for _, want := range []error{nil, broken} {
		err := WriteStream(path, 0o600, func(w *os.File) error {
			fmt.Fprint(w, want)
			return want
		})
		text, _ := os.ReadFile(path)
		files, _ := os.ReadDir(filepath.Dir(path))
		if !errors.Is(err, want) || string(text) != "<nil>" || len(files) != 1 {
			t.Errorf("%v: %q among %v", err, text, files)
		}
	}
}
