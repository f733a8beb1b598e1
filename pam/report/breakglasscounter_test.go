package report

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAnOverflowingBreakglassCounterIsIgnored(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "last"), []byte(strings.Repeat("9", 30)), 0o600); err != nil {
		t.Fatal(err)
	}
	files := BreakglassFiles{Dir: dir, Spare: t.TempDir()}
	if last, isCounted := files.last(); last != 0 || isCounted {
		t.Errorf("got session number %d (counted: %t), want none", last, isCounted)
	}
}
