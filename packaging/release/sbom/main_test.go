package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestFollowingTheReleaseGuideProducesAReproducibleBuild in packaging/lab compares a real release's bill with what `go
// version -m` says.
func TestSBOMFailsOnMissingOrUnreadableBinaries(t *testing.T) {
	with := func(content string) string {
		folder := t.TempDir()
		if err := os.WriteFile(filepath.Join(folder, "file"), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
		return folder
	}
	for want, args := range map[string][]string{
		"usage":            {"1.0", "0"},
		"in seconds":       {"1.0", "today", with("")},
		"no such file":     {"1.0", "0", filepath.Join(t.TempDir(), "missing")},
		"holds no program": {"1.0", "0", with("#!/bin/sh\n")},
		"/file: ":          {"1.0", "0", with("\x7fELF, cut short")},
	} {
		if err := run(io.Discard, args); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("sbom %q: %v, want an error with %q", args, err, want)
		}
	}
}
