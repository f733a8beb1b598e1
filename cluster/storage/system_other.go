//go:build !linux

package storage

import (
	"os"
	"syscall"
)

// These are stubs for systems other than Linux. There the broker runs only as a local trial (pim-brokerd dev), which
// needs no reserved disk space.

func fallocate(*os.File, int64, int64) error { return syscall.EOPNOTSUPP }

func startWriteBack(*os.File) {}
