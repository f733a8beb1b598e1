package reserve

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Placeholder is the path of a file that only holds disk space, to be freed when the disk is full.
type Placeholder string

// Grow creates the file if necessary, and allocates its first size bytes.
func (p Placeholder) Grow(size int64) error {
	f, err := os.OpenFile(string(p), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(unix.Fallocate(int(f.Fd()), 0, 0, size), f.Close())
}

// Size returns how many bytes the file holds; 0 if it does not exist.
func (p Placeholder) Size() int64 {
	info, err := os.Stat(string(p))
	if err != nil {
		return 0
	}
	return info.Size()
}

// Shrink frees the given number of bytes, or all that are left.
func (p Placeholder) Shrink(bytes int64) error { return os.Truncate(string(p), max(0, p.Size()-bytes)) }
