package enforce

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"pim-ssh/broker/atomicfile"
)

// WriteFile replaces one of our files atomically, because half a file for sudo or sshd can give more than the whole
// one. It does not write if the content is the same.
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

// writeKeepingOwner is WriteFile for files of others: mode, owner and group stay.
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
