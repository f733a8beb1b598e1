package keys

import (
	"path/filepath"
	"testing"
)

func TestLinkingToAGrantsFileSucceedsEvenIfItWasAlreadyRemoved(t *testing.T) {
	dir := t.TempDir()
	if err := relink(filepath.Join(dir, "removed"), filepath.Join(dir, "link")); err != nil {
		t.Error(err)
	}
}
