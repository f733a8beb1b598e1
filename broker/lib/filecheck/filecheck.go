// Package filecheck tests whether a file exists. There are two tests, because the answer can be unclear: the path may
// be a broken symlink, or its directory may be unreadable. Exists and IsMissing both return false then, so call the one
// for which false is the safe answer.
package filecheck

import (
	"errors"
	"io/fs"
	"os"
)

// Exists reports whether path certainly leads to a file or directory. It follows symlinks.
func Exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// IsMissing reports whether there is certainly nothing at path, not even a broken symlink.
func IsMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}
