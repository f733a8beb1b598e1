package labtest

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
)

// apt checks only the size of packages that are there already, so the lab checks their hashes.
func TestLabDeletesCachedPackagesWithWrongHash(t *testing.T) {
	dir := t.TempDir()
	list := fmt.Sprintf("http://mirror/a a.deb %x\nhttp://mirror/b b.deb %[1]x\nhttp://mirror/c c.deb %[1]x\n",
		sha256.Sum256([]byte("sound")))
	for name, text := range map[string]string{"list": list, "a.deb": "sound", "b.deb": "other"} { // c.deb did not come
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const script = `set -euo pipefail; HERE=$(readlink -f ..); . "$HERE/tree.sh"; drop_altered "$1"`
	if output, err := exec.Command("bash", "-c", script, "bash", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	left, err := filepath.Glob(filepath.Join(dir, "*.deb"))
	if err != nil || !slices.Equal(left, []string{filepath.Join(dir, "a.deb")}) {
		t.Errorf("%v is left: %v", left, err)
	}
}
