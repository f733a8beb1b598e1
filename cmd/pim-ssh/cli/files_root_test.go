//go:build root

package cli

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestRewriteFileKeepsOwnerAndGroup(t *testing.T) {
	path := filepath.Join(t.TempDir(), "policy.yaml")
	if err := errors.Join(os.WriteFile(path, nil, 0o640), os.Chown(path, 1234, 5678), RewriteFile(path, []byte("new"))); err != nil {
		t.Fatal(err)
	}
	var after syscall.Stat_t
	if err := syscall.Stat(path, &after); err != nil || after.Uid != 1234 || after.Gid != 5678 {
		t.Errorf("the file belongs to %d:%d: %v", after.Uid, after.Gid, err)
	}
}
