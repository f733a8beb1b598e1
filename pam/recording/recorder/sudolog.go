package recorder

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/recording/iolog"
)

// logsDir is the directory for sudo's I/O logs, with one subdirectory per run. If a grant is recorded, its sudoers file
// tells sudo to log here.
const logsDir = "/run/pim-ssh/iolog"

// sudoLog is the I/O log that sudo has opened but not yet written to. sudo controls the terminal, so this log is the
// recorder's source of terminal output. The recorder swaps the log's files for pipes to itself. Nothing is then stored
// on disk, and sudo blocks if the recorder falls behind.
type sudoLog struct {
	info iolog.Info
	fds  map[string]int // sudo's descriptors, by the name of the file
}

// takeLog finds the I/O log that the sudo process has open below logsDir. It returns the log's metadata and sudo's
// descriptors for it, and deletes the log's directory. A log anywhere else belongs to an administrator, and is not
// touched.
func takeLog(pid int) sudoLog {
	log := sudoLog{fds: map[string]int{}}
	dir := ""
	fds := fmt.Sprintf("/proc/%d/fd", pid)
	entries, _ := os.ReadDir(fds)
	for _, entry := range entries {
		fd, _ := strconv.Atoi(entry.Name())
		path, err := os.Readlink(filepath.Join(fds, entry.Name()))
		if err == nil && fd > unix.Stderr && filepath.Dir(filepath.Dir(path)) == logsDir && isSameFile(path, filepath.Join(fds, entry.Name())) {
			log.fds[filepath.Base(path)] = fd
			dir = filepath.Dir(path)
		}
	}

	if dir != "" {
		log.info, _ = iolog.ReadInfo(dir)
		_ = os.RemoveAll(dir)
	}
	return log
}

// isSameFile reports whether two paths lead to the same inode. Comparing names is not enough, because sudo's caller can
// pass in files from another mount namespace.
func isSameFile(a, b string) bool {
	fileA, errA := os.Lstat(a)
	fileB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(fileA, fileB)
}

func (log sudoLog) hasTerminal() bool { return log.fds["ttyout"] != 0 }
