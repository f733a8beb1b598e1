package store

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/bounded"
)

// directory is a Place on a file system. Its files are group-readable, so that auditors can read what an operator
// wrote.
type directory string

// openDirectory opens an existing directory. It never creates one, because a missing directory may be an unmounted
// disk.
func openDirectory(at string) (directory, error) {
	info, err := os.Stat(at)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("no such directory: %s", at)
	case err == nil && !info.IsDir():
		return "", fmt.Errorf("%s is not a directory", at)
	}
	return directory(at), err
}

func (d directory) path(name string) string {
	return filepath.Join(string(d), filepath.FromSlash(name))
}

// Read implements Place. It reads only regular files, because opening a named pipe would block for ever.
func (d directory) Read(ctx context.Context, name string, limit int) ([]byte, error) {
	info, err := os.Stat(d.path(name))
	if err = errors.Join(err, context.Cause(ctx)); err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", d.path(name))
	}
	return bounded.ReadFileUpTo(d.path(name), limit)
}

// Create implements Place. It syncs the parent directories even if the file exists, because the process that created
// the file may have been killed before it synced them.
func (d directory) Create(ctx context.Context, name string, data []byte) error {
	if err := context.Cause(ctx); err != nil {
		return err
	}
	made := createFile(d.path(name), data)
	if made != nil && !errors.Is(made, fs.ErrExist) {
		return made
	}

	for folder := name; folder != "."; {
		folder = path.Dir(folder)
		if err := atomicfile.SyncDir(d.path(folder)); err != nil {
			return err
		}
	}
	return made
}

// createFile writes a temporary file and hard-links it to its final name. Unlike a rename, a link never replaces a
// file.
func createFile(at string, data []byte) error {
	if _, err := os.Lstat(at); err == nil {
		return fs.ErrExist
	}
	if err := os.MkdirAll(filepath.Dir(at), 0o750); err != nil {
		return err
	}

	temporary := filepath.Join(filepath.Dir(at), "."+rand.Text()+"~")
	if err := atomicfile.WriteNoDirSync(temporary, data, 0o640); err != nil {
		return err
	}
	defer os.Remove(temporary)

	err := os.Link(temporary, at)
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("an archive requires a file system with hard links: %w", err)
	}
	return err
}

// List implements Place. It skips the temporary files of an interrupted Create.
func (d directory) List(ctx context.Context, folder string) (names []string, err error) {
	err = fs.WalkDir(os.DirFS(string(d)), folder, func(name string, entry fs.DirEntry, err error) error {
		if name == folder && errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if failed, is := errors.AsType[*fs.PathError](err); is {
			failed.Path = d.path(name) // report the full path instead of the relative one
		}
		if err == nil && !entry.IsDir() && !strings.HasSuffix(name, "~") {
			names = append(names, name)
		}
		return errors.Join(err, context.Cause(ctx))
	})
	return names, err
}
