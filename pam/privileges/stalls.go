package privileges

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/protocol/hostprivileges"
)

// A file system whose server has stopped, such as a home directory on FUSE or NFS, makes every call wait forever. A scan
// gives up such a call, and skips that file system from then on.

var errStalled = errors.New("the file system does not respond")

// stalls tracks the paths whose file system hangs. It is not safe for concurrent use.
type stalls struct {
	limit time.Duration
	paths []string // the paths that hang, including the Machine.Root prefix
}

// within runs call in a goroutine. If limit passes first, it abandons the goroutine and returns errStalled.
func within[T any](limit time.Duration, call func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	timer := time.NewTimer(limit)
	defer timer.Stop()

	go func() {
		value, err := call()
		done <- result{value, err}
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-timer.C:
		return *new(T), errStalled
	}
}

// guarded runs a call that uses a path, unless that path is known to hang. The call must change nothing that its caller
// can see, because it may still be running afterwards.
func (s *stalls) guarded[T any](path string, call func() (T, error)) (T, error) {
	if isBelowAny(path, s.paths) {
		return *new(T), errStalled
	}
	limit := s.limit
	if len(s.paths) > 0 { // wait less after the first hang, because one dead server may have many mounts
		limit /= 5
	}
	value, err := within(limit, call)
	if errors.Is(err, errStalled) {
		s.paths = append(s.paths, s.topmostStalled(path))
	}
	return value, err
}

// topmostStalled returns the outermost parent directory of path that also hangs, or else path. It probes with statfs,
// which is never answered from a cache.
func (s *stalls) topmostStalled(path string) string {
	for i, c := range path {
		if c != '/' || i == 0 {
			continue
		}
		if _, err := within(s.limit/5, func() (int64, error) { return fileSystemType(path[:i]) }); errors.Is(err, errStalled) {
			return path[:i]
		}
	}
	return path
}

func fileSystemType(path string) (int64, error) {
	var st unix.Statfs_t
	err := unix.Statfs(path, &st)
	return int64(st.Type), err
}

// isBelowAny reports whether a path is one of some directories, or inside one.
func isBelowAny(path string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool {
		rest, has := strings.CutPrefix(path, dir)
		return has && (rest == "" || rest[0] == '/')
	})
}

func (s *stalls) stat(path string) (fs.FileInfo, error) {
	return s.guarded(path, func() (fs.FileInfo, error) { return os.Stat(path) })
}

// skipped returns the paths that the scan skipped because their file system hung. It also returns messages about them,
// for Snapshot.LeftOut.
func (s *scanner) skipped() (paths, lines []string) {
	for _, path := range s.stalls.paths {
		paths = append(paths, s.machinePath(path))
		if len(lines) < maxLeftOut {
			lines = append(lines, hostprivileges.Escape(fmt.Sprintf("%s: %v", s.machinePath(path), errStalled)))
		}
	}
	return paths, lines
}
