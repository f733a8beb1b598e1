//go:build root

package recorder

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/hosttest/mounttest"
)

// The caller of sudo chooses its standard descriptors, and can pass in files from another mount namespace.
func TestRecorderReadsOnlySudosOwnIOLogFiles(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	create := func(path string) *os.File {
		must(t, os.MkdirAll(filepath.Dir(path), 0o755))
		f, err := os.Create(path)
		must(t, err)
		t.Cleanup(func() { f.Close() })
		return f
	}
	must(t, unix.Mount("tmpfs", "/run", "tmpfs", 0, "size=1m"))
	foreign := []*os.File{create(logsDir + "/other/ttyin"), create(logsDir + "/missing/stdin")}
	must(t, unix.Mount("tmpfs", "/run", "tmpfs", 0, "size=1m"))
	create(logsDir + "/other/ttyin")
	files := append(foreign, create("/run/elsewhere/a/timing"), create(logsDir+"/own/ttyout"))
	for _, want := range []map[string]int{{"ttyout": 6}, {}} {
		sudo := exec.CommandContext(t.Context(), "sleep", "600")
		sudo.Stderr = create(logsDir + "/other/stderr")
		sudo.ExtraFiles = files
		must(t, sudo.Start())
		log := takeLog(sudo.Process.Pid)
		_ = sudo.Process.Kill()
		_ = sudo.Wait()
		left, _ := filepath.Glob(logsDir + "/*")
		if !maps.Equal(log.fds, want) || log.hasTerminal() != (len(want) > 0) || len(left) != 1 {
			t.Errorf("took %v, want %v; left %q", log.fds, want, left)
		}
	}
}
