//go:build !linux

package storage

import (
	"os"
	"syscall"
)

// Only the trial runs on other systems, and it needs no reserve of disk space.

func fallocate(*os.File, int64, int64) error { return syscall.EOPNOTSUPP }

func startWriteBack(*os.File) {}
