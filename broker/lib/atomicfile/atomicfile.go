// Package atomicfile replaces files atomically, by writing a temporary file and renaming it. While Write replaces a
// file, a reader of that file sees either the old content or the new content, never a partly written file.
//
// Write and Remove return once the change is on disk, so it survives a crash of the machine. Three variants skip a
// sync. WriteNoSync and RemoveNoSync are for changes that need not survive a crash, as in /run. WriteNoDirSync is for
// writing many files, after which the caller calls SyncDir.
package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

const (
	tempPrefix = ".tmp-"
	// tempPattern contains a dot and ends in ~, so that sudo skips the file in sudoers.d and sshd's *.conf does not
	// match it.
	tempPattern = tempPrefix + "*~"
)

// Created is a hook that is called with the path of each new temporary file, before data is written to the file.
// WriteNoSync does not call it.
//
// Only the pim-ssh command sets the hook, at startup. When that command runs as root in a user's home directory, the
// hook makes the user the owner of the file. The command also calls the hook directly for its lock files.
var Created = func(path string) {}

// IsTemporary reports whether a file name is that of a temporary file, from a running or interrupted write.
func IsTemporary(name string) bool { return strings.HasPrefix(name, tempPrefix) }

// Write replaces the file's content with data, and returns once the change is on disk.
func Write(path string, data []byte, mode fs.FileMode) error {
	if err := WriteNoDirSync(path, data, mode); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// WriteOwned is Write for a file that belongs to another user.
func WriteOwned(path string, data []byte, mode fs.FileMode, uid, gid int) error {
	if err := replace(path, bytesOf(data), mode, &owner{uid, gid}); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// WriteNoDirSync is like Write, but does not sync the directory. The caller calls SyncDir once after writing all its
// files.
func WriteNoDirSync(path string, data []byte, mode fs.FileMode) error {
	return replace(path, bytesOf(data), mode, nil)
}

// WriteNoSync is Write without any sync, for files of mode 0600 that only one process writes. The temporary file's name
// depends only on path, so the next write replaces what an interrupted one left behind.
func WriteNoSync(path string, data []byte) error {
	temp := filepath.Join(filepath.Dir(path), tempPrefix+filepath.Base(path)+"~")
	if err := os.WriteFile(temp, data, 0o600); err != nil {
		return errors.Join(err, RemoveNoSync(temp))
	}
	return Rename(temp, path)
}

// WriteStream is WriteNoDirSync for content that is too large for memory. If fill fails, path stays as it was.
func WriteStream(path string, mode fs.FileMode, fill func(*os.File) error) error {
	return replace(path, fill, mode, nil)
}

func bytesOf(data []byte) func(*os.File) error {
	return func(w *os.File) error {
		_, err := w.Write(data)
		return err
	}
}

type owner struct{ uid, gid int }

// replace writes a temporary file in the same directory and renames it. The temporary name is unique, because the agent
// and an operator may write the same file at once.
func replace(path string, fill func(*os.File) error, mode fs.FileMode, to *owner) error {
	f, err := os.CreateTemp(filepath.Dir(path), tempPattern)
	if err != nil {
		return err
	}
	Created(f.Name())

	err = fill(f)
	if to != nil {
		err = errors.Join(err, f.Chown(to.uid, to.gid))
	}
	if mode != 0o600 { // CreateTemp sets 0600, and the file system of a USB stick may refuse any chmod
		err = errors.Join(err, f.Chmod(mode))
	}
	err = errors.Join(err, f.Sync(), f.Close())

	if err == nil {
		err = Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, RemoveNoSync(f.Name()))
	}
	return nil
}

// Remove removes path and returns once that is on the disk. A file that does not exist is not an error.
func Remove(path string) error {
	if err := RemoveNoSync(path); err != nil {
		return err
	}
	return ignoreMissing(SyncDir(filepath.Dir(path)))
}

// RemoveNoSync is Remove without the sync, for /run.
func RemoveNoSync(path string) error { return ignoreMissing(os.Remove(path)) }

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
