//go:build unix

package cli

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

func isPrivate(info fs.FileInfo, uid int) bool {
	owner, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(owner.Uid) == uid && info.Mode().Perm()&0o077 == 0
}

func replaceProcess(path string, argv []string) error { return syscall.Exec(path, argv, os.Environ()) }

// restoreOwner gives a file its previous group and owner, as far as permitted. It sets them separately, because any
// member of the group may set the group, but only root may set the owner.
func restoreOwner(path string, before fs.FileInfo) {
	if owner, ok := before.Sys().(*syscall.Stat_t); ok {
		_ = os.Lchown(path, -1, int(owner.Gid))
		_ = os.Lchown(path, int(owner.Uid), -1)
	}
}

// ownerOf returns the UID of a file's owner, or 0 if there is no such file.
func ownerOf(path string) int {
	var info syscall.Stat_t
	_ = syscall.Stat(path, &info)
	return int(info.Uid)
}

// inheritOwner gives the file dir/name the same owner as dir. It does the same for the directories in between: if name
// is "a/b", it changes both dir/a/b and dir/a. It does not follow links that lead out of dir.
func inheritOwner(dir, name string) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return
	}
	defer root.Close()
	info, err := root.Stat(".")
	for ; err == nil && name != "."; name = filepath.Dir(name) {
		owner := info.Sys().(*syscall.Stat_t)
		err = root.Lchown(name, int(owner.Uid), int(owner.Gid))
	}
}
