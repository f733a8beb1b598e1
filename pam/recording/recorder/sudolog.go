package recorder

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/recording/iolog"
)

// logsDir is where the sudoers file of a recorded grant has sudo make a directory for each run's I/O log.
const logsDir = "/run/pim-ssh/iolog"

// sudoLog is the I/O log that sudo has opened but not yet written to. sudo controls the terminal, so this log is the
// recorder's source of terminal output. The recorder swaps the log's files for pipes to itself. Nothing is then stored
// on disk, and sudo blocks if the recorder falls behind.
type sudoLog struct {
	info iolog.Info
	fds  map[string]int // sudo's descriptors, by the name of the file
}

// takeLog finds sudo's log and removes its directory. It leaves alone a log that an administrator keeps elsewhere.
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
