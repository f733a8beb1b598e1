//go:build root

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// The service is root without capabilities, so it cannot read files that were copied back under another account.
func TestDataOwnedByAnotherUserFailsWithChownHint(t *testing.T) {
	t.Parallel()
	config := filepath.Join(t.TempDir(), "broker.yaml")
	dir := filepath.Join(t.TempDir(), "broker")
	runProgram(t, 0, "setup", "--address", "127.0.0.1:7443", "--name", "b1", "--no-start", "--config", config, "--dir", dir)
	check(t, os.Chown(filepath.Join(dir, "name"), 1001, 1001))

	service := exec.CommandContext(t.Context(), "setpriv", "--bounding-set=-all", "--inh-caps=-all",
		os.Args[0], "run", "--config", config)
	service.Env = append(os.Environ(), asProgram+"=1")
	output, err := service.CombinedOutput()
	if err == nil {
		t.Fatalf("the broker started:\n%s", output)
	}
	mustSay(t, string(output), "chown -R root:")
}
