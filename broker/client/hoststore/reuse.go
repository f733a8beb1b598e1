package hoststore

import (
	"os"
	"runtime"
	"slices"
	"sync/atomic"
)

// lastOpened caches the most recent undamaged store that was opened for reading. Later readers reuse its open files for
// as long as those files are unchanged.
//
// The cached store never needs closing. It holds no lock, and the garbage collector closes its files once no reader
// uses them.
var lastOpened atomic.Pointer[Store]

// openShared opens the store for reading, and reuses the files of lastOpened if they have not changed. It never keeps
// files open on Windows, which cannot replace an open file.
func openShared(dir string) *Store {
	s := lastOpened.Load()
	if s == nil || s.dir != dir || s.hasChanged() {
		s = &Store{dir: dir}
		s.open(nil)
		if s.needsRepair || len(s.files) == 0 || runtime.GOOS == "windows" {
			return s
		}
		lastOpened.Store(s)
	}
	return &Store{dir: dir, copies: slices.Clone(s.copies), pending: lines{}}
}

func (s *Store) hasChanged() bool {
	for file, opened := range s.files {
		now, _ := os.Stat(file.Name()) // SameFile returns false if the file is missing
		if !os.SameFile(opened, now) || now.Size() != opened.Size() {
			return true
		}
	}
	return false
}
