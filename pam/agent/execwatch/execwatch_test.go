//go:build root

package execwatch

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"pim-ssh/pam/agent/daemons"
)

func TestExecWatcherReportsOnlyExecutionsOfWatchedProgram(t *testing.T) {
	path := filepath.Join(t.TempDir(), "docker")
	var got, want []string
	w := New([]string{path}, func(program string, pid int) { got = append(got, fmt.Sprint(program, " ", pid)) })
	w.Refresh()
	if w.IsInstalled() || w.IsBlind() {
		t.Error("a missing program counts as installed")
	}

	for range 2 { // an installation, and then an upgrade
		if out, err := exec.Command("install", "/bin/true", path).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		w.Refresh()
		if _, err := os.ReadFile(path); err != nil {
			t.Fatal(err)
		}
		client := exec.Command(path)
		if err := client.Run(); err != nil {
			t.Fatal(err)
		}
		want = append(want, fmt.Sprint("docker ", client.Process.Pid))
		w.Drain()
	}
	if !slices.Equal(got, want) || !w.IsInstalled() || w.IsBlind() {
		t.Errorf("got %q, want %q; installed: %v, blind: %v", got, want, w.IsInstalled(), w.IsBlind())
	}
}

func TestReadingPendingExecEventsFinishesEvenIfProgramsKeepStarting(t *testing.T) {
	path := filepath.Join(t.TempDir(), "docker")
	run := func(program string, args ...string) {
		if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	run("install", "/bin/true", path)
	handled := 0
	w := New([]string{path}, func(string, int) {
		if handled++; handled < 10 {
			run(path)
		}
	})
	w.Refresh()
	run(path)
	run(path)
	w.Drain()
	if handled != 2 {
		t.Errorf("handled %d events, want the 2 that were waiting", handled)
	}
}

func TestSnapItselfIsNotTakenForAContainerClient(t *testing.T) {
	root := t.TempDir()
	var paths, got []string
	for _, path := range daemons.ContainerClients() {
		paths = append(paths, root+path)
	}
	const install = `cd "$0"; install -D /bin/true usr/bin/snap; install -D /bin/true snap/lxd/1/bin/lxc
		mkdir snap/bin; ln -s "$0/usr/bin/snap" snap/bin/lxc; ln -s 1 snap/lxd/current`
	if out, err := exec.Command("sh", "-ec", install, root).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	w := New(paths, func(program string, _ int) { got = append(got, program) })
	w.Refresh()
	for _, program := range []string{"/usr/bin/snap", "/snap/lxd/current/bin/lxc"} {
		if err := exec.Command(root + program).Run(); err != nil {
			t.Fatal(err)
		}
	}
	if w.Drain(); !slices.Equal(got, []string{"lxc"}) {
		t.Errorf("got %q, want only lxc", got)
	}
}
