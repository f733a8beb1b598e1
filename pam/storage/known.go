package storage

import (
	"maps"
	"path/filepath"
	"slices"
	"sync"
)

// known caches the state directory for use while the disk hangs. It holds the names in each directory that was listed,
// and the files that a running agent reads repeatedly.
type known struct {
	mu      sync.Mutex
	changes uint64 // counts writes; if it changes during a read, the result may be stale and is not cached
	files   map[string]*change
	size    int // bytes cached for files in subdirectories
	dirs    map[string]map[string]bool
}

// maxKnown is how many bytes of queued reports are cached, so that they can be sent while the disk hangs. Reports that
// did not fit must wait until the disk recovers.
const maxKnown = 1 << 20

func (k *known) version() uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.changes
}

func (k *known) noteRead(version uint64, path string, c change) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if version == k.changes {
		k.setFile(path, &c)
	}
}

func (k *known) noteListed(version uint64, dir string, names []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if version != k.changes {
		return
	}
	if k.dirs == nil {
		k.dirs = map[string]map[string]bool{}
	}
	k.dirs[dir] = make(map[string]bool, len(names))
	for _, name := range names {
		k.dirs[dir][name] = true
	}
}

func (k *known) noteSaved(path string, c change) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.setFile(path, &c)
	k.setName(path, !c.isRemoved)
}

func (k *known) noteMoved(from, to string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	c := k.files[from]
	k.setFile(from, &change{isRemoved: true})
	k.setFile(to, c)
	k.setName(from, false)
	k.setName(to, true)
}

// setFile updates the cache entry for path, or removes it if c is nil. It caches only the files that the agent reads
// repeatedly: top-level files, evidence of forks, and reports. The caller holds mu.
func (k *known) setFile(path string, c *change) {
	dir := filepath.Dir(path)
	if old := k.files[path]; old != nil && dir != "." {
		k.size -= len(old.data)
	}
	delete(k.files, path)

	switch {
	case c == nil:
		return
	case dir == ".":
	case c.isRemoved:
		return
	case dir == forkDir, (dir == ReportDir || dir == submittedDir) && k.size+len(c.data) <= maxKnown:
		k.size += len(c.data)
	default:
		return
	}

	if k.files == nil {
		k.files = map[string]*change{}
	}
	k.files[path] = c
}

// setName updates the cached directory listing after a file was written or removed. The caller holds mu.
func (k *known) setName(path string, exists bool) {
	k.changes++
	if names := k.dirs[filepath.Dir(path)]; names != nil && exists {
		names[filepath.Base(path)] = true
	} else {
		delete(names, filepath.Base(path))
	}
}

// file looks up path in the cache. It returns the file's content, a change with isRemoved set if the file is known not
// to exist, or nil on a cache miss.
func (k *known) file(path string) *change {
	if k.isAbsent(path) {
		return &change{isRemoved: true}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.files[path]
}

func (k *known) isAbsent(path string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	names, isListed := k.dirs[filepath.Dir(path)]
	return isListed && !names[filepath.Base(path)]
}

func (k *known) list(dir string) (names []string, isKnown bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	all, isKnown := k.dirs[dir]
	return slices.Collect(maps.Keys(all)), isKnown
}
