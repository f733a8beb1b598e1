//go:build !linux

package storage

import (
	"os"
	"syscall"
)

// On other systems the broker runs only as a local trial (pim-brokerd dev), which needs no reserved disk space.

func fallocate(*os.File, int64, int64) error { return syscall.EOPNOTSUPP }

func startWriteBack(*os.File) {}
