//go:build root

package enforce

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"pim-ssh/broker/statement"
)

func TestOldKeyFilesAreRemovedOnlyAfterSSHDReloadSucceeds(t *testing.T) {
	for _, files := range []map[statement.Account]string{nil, {"bob": "key\n"}} {
		d := keyDir{path: t.TempDir(), files: files}
		old := filepath.Join(d.path, "alice")
		if err := errors.Join(os.WriteFile(old, []byte("key\n"), 0o644), d.add()); err != nil {
			t.Fatal(err)
		}
		for _, reloadErr := range []error{errors.New("sshd refuses its configuration"), nil} {
			err := d.pruneAfter(reloadErr)
			if _, gone := os.Stat(old); !errors.Is(err, reloadErr) || (gone != nil) != (reloadErr == nil) {
				t.Errorf("%v after %v: %v, %v", files, reloadErr, err, gone)
			}
		}
	}
}
