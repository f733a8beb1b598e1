package storage

import (
	"os"
	"path/filepath"
)

// WriteBackSnapshot starts flushing a partly written snapshot to disk in the background, so that raft's final fsync has
// little left to do. It guarantees nothing and returns no error, because that fsync will report any failure.
func WriteBackSnapshot(dir, id string) {
	file, err := os.Open(filepath.Join(dir, SnapshotsDir, id+unfinishedSuffix, snapshotState))
	if err != nil {
		return
	}
	defer file.Close()
	startWriteBack(file)
}
