package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/backoff"
)

// WriteFile replaces a file atomically, creating its directory if necessary.
func WriteFile(path string, data []byte, mode fs.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := atomicfile.WriteNoDirSync(path, data, mode); err != nil {
		return fmt.Errorf("writing %s: %w", path, err)
	}
	return nil
}

// RewriteFile atomically replaces the content of a file that the user maintains. If path is a symbolic link, it
// replaces the link's target. It preserves the file's mode, and also its owner and group where permitted.
func RewriteFile(path string, data []byte) error {
	path = FollowLinks(path)
	info, err := os.Stat(path)
	if err != nil {
		return WriteFile(path, data, 0o600)
	}
	defer restoreOwner(path, info)
	return WriteFile(path, data, info.Mode().Perm())
}

// FollowLinks resolves the symbolic links in a path, if the file exists.
func FollowLinks(path string) string {
	target, _ := filepath.EvalSymlinks(path) // "" if there is no such file
	return cmp.Or(target, path)
}

// LockFile waits until no other command is editing a file, and makes others wait until the result is closed. Where
// locking is not possible, as on some network file systems, it locks nothing.
func (e *Env) LockFile(ctx context.Context, path string) (io.Closer, error) {
	for attempt := 0; ; attempt++ {
		lock, isBusy := tryLock(FollowLinks(path))
		if !isBusy {
			return lock, nil
		}
		_ = lock.Close() // nothing was written, so a close error does not matter
		if attempt == 0 {
			e.Term.Warn("waiting for another pim-ssh command to finish editing %s", path)
		}
		if !backoff.Sleep(ctx, 50*time.Millisecond) {
			return nil, context.Cause(ctx)
		}
	}
}
