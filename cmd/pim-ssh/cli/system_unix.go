//go:build unix

package cli

import (
	"io/fs"
	"os"
	"syscall"
)

func isPrivate(info fs.FileInfo, uid int) bool {
	owner, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(owner.Uid) == uid && info.Mode().Perm()&0o077 == 0
}

func replaceProcess(path string, argv []string) error { return syscall.Exec(path, argv, os.Environ()) }
