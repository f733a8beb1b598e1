package storage

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// WriteBackSnapshot sends what raft has written of an unfinished snapshot to the disk. It makes nothing durable and
// reports no error: raft's own sync does both, and then has little left to write.
func WriteBackSnapshot(dir, id string) {
	file, err := os.Open(filepath.Join(dir, SnapshotsDir, id+unfinishedSuffix, snapshotState))
	if err != nil {
		return
	}
	defer file.Close()
	_ = unix.SyncFileRange(int(file.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE) // a call that waits could consume an error
}
