//go:build lab

package lab

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// top is the path of the repository's root.
const top = "../.."

// packages builds the Debian packages, and returns their paths by package name.
func packages(t testing.TB) map[string]string {
	t.Helper()
	makeLocked(t, "package")
	return debs(t, filepath.Join(top, "build"))
}

// makeLocked runs make in the repository's root. It holds the lab's build lock, so that no lab builds at the same time.
func makeLocked(t testing.TB, args ...string) {
	t.Helper()
	cache := os.Getenv("LAB_CACHE")
	if cache == "" {
		cache = filepath.Join(top, ".cache/lab")
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		t.Fatal(err)
	}
	tool(t, "flock", append([]string{filepath.Join(cache, "build.lock"), "make", "-s", "-C", top}, args...)...)
}

func debs(t testing.TB, dir string) map[string]string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.deb"))
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]string{}
	for _, file := range files {
		name, _, _ := strings.Cut(filepath.Base(file), "_")
		found[name] = file
	}
	for _, name := range []string{"pim-ssh", "pim-ssh-broker", "pim-ssh-host"} {
		if found[name] == "" || len(files) != 3 {
			t.Fatalf("make package left %q, want one each of pim-ssh, pim-ssh-broker and pim-ssh-host", files)
		}
	}
	return found
}

// tool runs a program outside the lab and returns its stdout. The test stops if the program fails.
func tool(t testing.TB, name string, args ...string) []byte {
	t.Helper()
	var complaint bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %q failed: %v\n%s%s", name, args, err, out, &complaint)
	}
	return out
}

func read(t testing.TB, file string) []byte {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return text
}
