//go:build unix

package atomicfile

import (
	"errors"
	"os"
)

// SyncDir returns once the names in a directory are on the disk as they are now.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// Rename is os.Rename. The client uses it because Windows needs more.
func Rename(from, to string) error { return os.Rename(from, to) }
