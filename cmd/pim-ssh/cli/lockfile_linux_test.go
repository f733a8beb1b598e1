package cli

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"pim-ssh/cmd/pim-ssh/term"
)

// Release 0.7.0 locks a file by calling flock on its directory.
func TestEditLockAndAnEarlierReleaseExcludeEachOther(t *testing.T) {
	dir, err := os.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	lockAsEarlier := func() error { return syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) }
	env := &Env{Term: term.New(io.Discard, io.Discard, term.Options{})}
	path := filepath.Join(dir.Name(), "policy.yaml")

	lock, err := env.LockFile(t.Context(), path)
	if err != nil {
		t.Fatal(err)
	}
	if err := lockAsEarlier(); !errors.Is(err, syscall.EWOULDBLOCK) {
		t.Errorf("the earlier release was not kept out: %v", err)
	}
	if err := errors.Join(lock.Close(), lockAsEarlier()); err != nil {
		t.Fatal(err)
	}

	interrupted, interrupt := context.WithCancel(t.Context())
	interrupt()
	if _, err := env.LockFile(interrupted, path); !errors.Is(err, context.Canceled) {
		t.Errorf("it did not wait for the earlier release: %v", err)
	}
}
