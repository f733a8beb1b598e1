package enforce

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"pim-ssh/broker/lib/atomicfile"
)

// WriteFile replaces one of our files atomically, because a half-written sudo or sshd file can allow more than the
// complete file. It does nothing if the content is unchanged.
func WriteFile(path, content string, mode fs.FileMode) error {
	if have, err := os.ReadFile(path); err == nil && string(have) == content {
		return nil
	}
	touch(path)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return atomicfile.WriteOwned(path, []byte(content), mode, 0, 0)
}

// writeKeepingOwner is WriteFile for files that we do not own. It preserves their mode, owner and group.
func writeKeepingOwner(path, content string) error {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return WriteFile(path, content, 0o644)
	}
	if err != nil {
		return err
	}
	if have, err := os.ReadFile(path); err == nil && string(have) == content {
		return nil
	}

	touch(path)
	stat, _ := info.Sys().(*syscall.Stat_t) // always this type on Linux
	return atomicfile.WriteOwned(path, []byte(content), info.Mode().Perm(), int(stat.Uid), int(stat.Gid))
}
