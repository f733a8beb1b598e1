//go:build unix

package atomicfile

import (
	"errors"
	"os"
)

// SyncDir flushes a directory's entries to disk.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// Rename is os.Rename. It exists because the Windows version has to retry.
func Rename(from, to string) error { return os.Rename(from, to) }
