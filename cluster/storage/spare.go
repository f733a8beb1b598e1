package storage

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/atomicfile"
)

// SpareFile has no content, but blocks. They are freed when archived events are dropped, which has to write first.
const SpareFile = "spare"

// SetAside gives SpareFile so many bytes of blocks, and reports whether it has them. It takes none from a disk that has
// less than twice as much left.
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

// FreeSpare frees what was set aside.
func FreeSpare(dir string) error {
	err := os.Truncate(filepath.Join(dir, SpareFile), 0) // some file systems free a removed file's blocks later
	if os.IsNotExist(err) {
		return nil
	}
	if err != nil {
		return err
	}
	return atomicfile.RemoveNoSync(filepath.Join(dir, SpareFile))
}
