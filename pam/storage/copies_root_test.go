//go:build root

package storage

import (
	"os"
	"testing"

	"pim-ssh/pam/hosttest/mounttest"
)

func TestUnsavedChangesAreCopiedToTheRunDirectoryOnlyIfItHasSpace(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	for mebibytes, isCopied := range map[int]bool{0: true, 7: false, 8: true} { // 0 is unlimited
		dir := t.TempDir()
		runDir := mounttest.NewDisk(t, mebibytes).Dir
		s := startAgent(t, dir, runDir)
		resume := hang(t, &s.writes)
		must(t, s.Put(nil, "file"))
		if _, err := os.Stat(s.unsaved.copyOf("file")); (err == nil) != isCopied {
			t.Errorf("with %d MiB: %v", mebibytes, err)
		}
		resume()
		s.Retry()
		if startAgent(t, dir, runDir).MayBeOutOfDate() {
			t.Errorf("with %d MiB, the next agent waits for a broker although everything is saved", mebibytes)
		}
	}
}
