package storage

import (
	"os"

	"golang.org/x/sys/unix"
)

func fallocate(file *os.File, offset, length int64) error {
	return unix.Fallocate(int(file.Fd()), unix.FALLOC_FL_KEEP_SIZE, offset, length)
}

// startWriteBack asks the kernel to start writing a file's dirty pages to disk. It does not wait for the result,
// because the kernel could then report a write error here instead of to the next fsync.
func startWriteBack(file *os.File) {
	_ = unix.SyncFileRange(int(file.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE)
}
