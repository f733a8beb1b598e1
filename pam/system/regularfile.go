package system

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// ErrNotRegular means that a path leads to a named pipe, a socket or a device. Reading a pipe can block for ever or take
// data that is meant for another program, and a device such as a watchdog acts when it is opened.
var ErrNotRegular = errors.New("not a regular file")

// IsSpecial reports whether a path leads to a named pipe, a socket, or a device other than /dev/null.
func IsSpecial(path string) bool {
	info, err := os.Stat(path)
	return err == nil && isSpecial(info)
}

func isSpecial(info fs.FileInfo) bool {
	if info.Mode().IsRegular() || info.IsDir() {
		return false
	}
	null, err := os.Stat(os.DevNull)
	return err != nil || !os.SameFile(info, null)
}

// OpenRegular opens a file for reading. It returns ErrNotRegular for a special file, and never opens one, even if the
// owner of the directory swaps the file meanwhile.
func OpenRegular(path string) (*os.File, fs.FileInfo, error) {
	held, err := os.OpenFile(path, unix.O_PATH, 0)
	if err != nil {
		return nil, nil, err
	}
	defer held.Close()

	info, err := held.Stat()
	switch {
	case err != nil:
		return nil, nil, err
	case info.IsDir():
		return nil, nil, &fs.PathError{Op: "open", Path: path, Err: unix.EISDIR}
	case isSpecial(info):
		return nil, nil, &fs.PathError{Op: "open", Path: path, Err: ErrNotRegular}
	}

	f, err := os.Open(fmt.Sprintf("/proc/self/fd/%d", held.Fd()))
	return f, info, err
}

// ReadRegular is like os.ReadFile, but refuses named pipes, sockets and devices (see OpenRegular). Use it for paths
// that come from another program's configuration.
func ReadRegular(path string) ([]byte, error) {
	f, _, err := OpenRegular(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}
