package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"time"

	"github.com/gofrs/flock"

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

// These are Windows' FILE_FLAG_DELETE_ON_CLOSE, and the error for opening a file that is already open with that flag.
const (
	deleteOnClose       = 0x04000000
	errSharingViolation = syscall.Errno(32)
)

// LockFile waits until no other command is editing a file, and makes others wait until the result is closed. Where
// locking is not possible, as on some network file systems, it locks nothing.
//
// An edit replaces the file, so the lock is on its directory, or on Windows on a file next to it. Earlier releases take
// the same locks.
func (e *Env) LockFile(ctx context.Context, path string) (io.Closer, error) {
	lock := flock.New(filepath.Dir(FollowLinks(path)), flock.SetFlag(os.O_RDONLY))
	if runtime.GOOS == "windows" {
		lock = flock.New(FollowLinks(path)+".lock", flock.SetFlag(os.O_RDWR|os.O_CREATE|deleteOnClose))
	}
	for attempt := 0; ; attempt++ {
		if isLocked, err := lock.TryLock(); isLocked || (err != nil && !errors.Is(err, errSharingViolation)) {
			return lock, nil
		}
		if attempt == 0 {
			e.Term.Warn("waiting for another pim-ssh command to finish editing %s", path)
		}
		if !backoff.Sleep(ctx, 50*time.Millisecond) {
			return nil, context.Cause(ctx)
		}
	}
}
