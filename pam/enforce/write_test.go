//go:build root

package enforce

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// An operator runs `pim-hostd enforce` while the agent applies a new revision. A reader must see the file of one or the
// other, never a mixture.
func TestConcurrentWritesNeverMixContent(t *testing.T) {
	path := filepath.Join(t.TempDir(), "zz-pim-ssh")
	short := strings.Repeat("a", 5000)
	long := strings.Repeat("b", 9000)
	var group sync.WaitGroup
	for _, content := range []string{short, long} {
		group.Go(func() {
			for range 150 {
				if err := WriteFile(path, content, 0o440); err != nil {
					t.Error(err)
					return
				}
				if got, err := os.ReadFile(path); err != nil || (string(got) != short && string(got) != long) {
					t.Errorf("torn: %d bytes, %v", len(got), err)
					return
				}
			}
		})
	}
	group.Wait()
	if left, err := os.ReadDir(filepath.Dir(path)); err != nil || len(left) != 1 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// An operator's run with revision 3 must not finish after the agent's run with revision 4. Otherwise the new accounts
// of revision 4 would be open until revision 5.
func TestEnforceLockWaitsForConcurrentRun(t *testing.T) {
	lock := filepath.Join(t.TempDir(), "lock")
	first, err := Lock(lock)
	if err != nil {
		t.Fatal(err)
	}
	second := make(chan error)
	go func() {
		f, err := Lock(lock)
		second <- errors.Join(err, f.Close())
	}()
	select {
	case err := <-second:
		t.Fatalf("did not wait: %v", err)
	case <-time.After(100 * time.Millisecond):
	}
	if err := errors.Join(first.Close(), <-second); err != nil {
		t.Error(err)
	}
}
