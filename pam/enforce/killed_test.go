//go:build root

package enforce

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"pim-ssh/pam/hosttest/killtest"
)

// writerEnv is the environment variable that makes this test binary write a file. Its value is the path.
const writerEnv = "PIM_TEST_WRITER"

var older, newer = strings.Repeat("old\n", 3000), strings.Repeat("new!\n", 5000)

func init() { runtime.LockOSThread() }

func TestMain(m *testing.M) {
	if path := os.Getenv(writerEnv); path != "" {
		if err := killtest.StopHere(); err != nil {
			panic(err)
		}
		if err := WriteFile(path, newer, 0o440); err != nil {
			panic(err)
		}
		return
	}
	os.Exit(m.Run())
}

// TestWriteFileIsAtomicWhenKilledAtAnySystemCall checks that a file of sudo or sshd is either old or new after a kill,
// with its mode, and that neither program reads a file left beside it.
func TestWriteFileIsAtomicWhenKilledAtAnySystemCall(t *testing.T) {
	path := filepath.Join(t.TempDir(), "zz-pim-ssh")
	saw := map[bool]int{}
	killed := killtest.AtEachSystemCall(t, writerEnv+"="+path, func(n int) {
		got, err := os.ReadFile(path)
		if (err != nil && n > 1) || (err == nil && string(got) != older && string(got) != newer) {
			t.Errorf("killed at %d: %d bytes, %v", n, len(got), err)
		}
		saw[string(got) == newer]++
		checkOnlyFile(t, filepath.Dir(path), fmt.Sprint("killed at ", n))
		if err := os.WriteFile(path+".~", []byte(older), 0o440); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(path+".~", path); err != nil {
			t.Fatal(err)
		}
	})
	if killed < 10 || saw[false] < 8 || saw[true] < 2 {
		t.Errorf("killed %d times, old %d, new %d: not every step was tested", killed, saw[false], saw[true])
	}
}

// checkOnlyFile checks that our file has the right mode, and that sudo and sshd would ignore every other file in dir.
func checkOnlyFile(t *testing.T, dir, when string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		info, err := e.Info()
		switch name := e.Name(); {
		case err != nil:
			t.Fatal(err)
		case name == "zz-pim-ssh" && info.Mode().Perm() != 0o440:
			t.Errorf("%s: mode %v", when, info.Mode())
		case name != "zz-pim-ssh" && (!strings.Contains(name, ".") || strings.HasSuffix(name, ".conf")):
			t.Errorf("%s: left %s, which is read", when, name)
		}
	}
}
