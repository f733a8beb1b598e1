package storage

import (
	"os"
	"path/filepath"
)

// WriteBackSnapshot sends what raft has written of an unfinished snapshot to the disk. It makes nothing durable and
// reports no error: raft's own sync does both, and then has little left to write.
func WriteBackSnapshot(dir, id string) {
	file, err := os.Open(filepath.Join(dir, SnapshotsDir, id+unfinishedSuffix, snapshotState))
	if err != nil {
		return
	}
	defer file.Close()
	startWriteBack(file)
}
