package storage

import (
	"os"

	"golang.org/x/sys/unix"
)

func fallocate(file *os.File, offset, length int64) error {
	return unix.Fallocate(int(file.Fd()), unix.FALLOC_FL_KEEP_SIZE, offset, length)
}

// startWriteBack does not wait for the disk, because that could consume an error that the next sync must report.
func startWriteBack(file *os.File) {
	_ = unix.SyncFileRange(int(file.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE)
}
