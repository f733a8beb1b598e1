package storage

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/lib/atomicfile"
)

// SpareFile is the name of a file that only reserves disk space. The space is released just before archived events are
// dropped, because a drop must write new files before it can delete old ones.
const SpareFile = "spare"

// SetAside reserves the given number of bytes of disk space in SpareFile, and reports whether it succeeded. It
// allocates nothing if that would take more than half of the free space.
func SetAside(dir string, bytes int64, hooks Hooks) bool {
	file, err := os.OpenFile(filepath.Join(dir, SpareFile), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return false
	}
	defer file.Close()
	var at unix.Stat_t
	if unix.Fstat(int(file.Fd()), &at) != nil {
		return false
	}
	lacks := bytes - at.Blocks*statBlock
	return lacks <= 0 || (freeBytes(dir) > 2*uint64(lacks)+floorBytes && hooks.allocate(file, 0, bytes) == nil)
}

// FreeSpare releases the disk space that SetAside reserved.
func FreeSpare(dir string) error {
	// Truncate before removing, because some file systems free a removed file's blocks only later.
	err := os.Truncate(filepath.Join(dir, SpareFile), 0)
	if os.IsNotExist(err) {
		return nil
	}
	if err != nil {
		return err
	}
	return atomicfile.RemoveNoSync(filepath.Join(dir, SpareFile))
}
