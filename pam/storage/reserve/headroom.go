package reserve

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"
)

const (
	headroomBytes  = 4 << 20
	headroomInodes = 512
	// How many blocks and inodes Headroom.Use makes available to the function that it runs. For comparison, opening a
	// grant takes about 10 blocks and 16 inodes.
	taskBlocks, taskInodes = 32, 32
)

// Headroom reserves space and inodes in /run, so that grants can still be opened when /run is full. A nil Headroom
// reserves nothing.
//
// Freeing space only when one of our own writes fails would not be enough, because systemd writes some of a grant's
// files. So Use frees part of the reserve before it runs a task, and afterwards reserves again whatever the task did
// not use.
type Headroom struct {
	dir    string
	blocks Placeholder

	mu     sync.Mutex // guards the fields below and the files
	inodes int        // how many empty files hold inodes in reserve; they are numbered from 0
	tasks  int        // how many tasks are running
}

// NewHeadroom creates and fills a reserve in the subdirectory "reserve" of parent. It reuses any files that an earlier
// process left there.
func NewHeadroom(parent string) *Headroom {
	dir := filepath.Join(parent, "reserve")
	h := &Headroom{dir: dir, blocks: Placeholder(filepath.Join(dir, "blocks"))}
	files, _ := os.ReadDir(filepath.Dir(h.inodeFile(0))) // the directory is missing on the first start
	h.inodes = len(files)
	h.Refill()
	return h
}

func (h *Headroom) inodeFile(n int) string { return filepath.Join(h.dir, "inodes", strconv.Itoa(n)) }

// Use runs a task that writes files for grants. If the file system is nearly full, it first frees part of the reserve
// for the task.
func (h *Headroom) Use(task func() error) error { return h.run(task, false) }

// UseSpare is like Use, but always leaves half of the reserve intact. Periodic tasks should use it. If another program
// keeps filling the file system, it grabs the space that each run frees, so repeated calls of Use would drain the whole
// reserve.
func (h *Headroom) UseSpare(task func() error) error { return h.run(task, true) }

func (h *Headroom) run(task func() error, keepHalf bool) error {
	if h == nil {
		return task()
	}

	h.mu.Lock()
	h.tasks++
	h.release(keepHalf)
	h.mu.Unlock()
	defer func() {
		h.mu.Lock()
		h.tasks--
		h.mu.Unlock()
		h.Refill()
	}()
	return task()
}

// release frees enough of the reserve for one task. If that fails, the task reports its own error.
func (h *Headroom) release(keepHalf bool) {
	free, err := h.free()
	if err != nil {
		return
	}

	keepBytes := int64(0)
	keepInodes := 0
	if keepHalf {
		keepBytes = headroomBytes / 2
		keepInodes = headroomInodes / 2
	}

	if lacking := taskBlocks*free.blockSize - free.bytes; lacking > 0 {
		_ = h.blocks.Shrink(max(0, min(lacking, h.blocks.Size()-keepBytes)))
	}
	for ; free.inodes < taskInodes && h.inodes > keepInodes; free.inodes++ {
		if err := os.Remove(h.inodeFile(h.inodes - 1)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return
		}
		h.inodes--
	}
}

// Refill grows the reserve back to its full size, as far as free space allows. It does nothing while a task is running.
// It returns no error; call Check to find out whether the reserve is too small.
func (h *Headroom) Refill() {
	if h == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	size := h.blocks.Size()
	if h.tasks > 0 || (size >= headroomBytes && h.inodes >= headroomInodes) {
		return
	}

	// If none of the empty files that reserve inodes is left, start again from number 0. We may have freed them all, or
	// somebody may have deleted them.
	if _, err := os.Lstat(h.inodeFile(0)); err != nil {
		h.inodes = 0
		_ = os.MkdirAll(filepath.Dir(h.inodeFile(0)), 0o700)
	}
	if free, err := h.free(); err == nil && free.bytes > 0 {
		_ = h.blocks.Grow(min(headroomBytes, size+free.bytes))
	}
	for h.inodes < headroomInodes && os.WriteFile(h.inodeFile(h.inodes), nil, 0o600) == nil {
		h.inodes++
	}
}

// Check returns an error if a task could not write its files now, even by using the reserve. The error matches
// unix.EROFS or unix.ENOSPC, unless statfs itself failed.
func (h *Headroom) Check() error {
	if h == nil {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	free, err := h.free()
	switch {
	case err != nil:
		return err
	case free.isReadOnly:
		return unix.EROFS
	case free.bytes+h.blocks.Size() < taskBlocks*free.blockSize/2:
		return fmt.Errorf("%w, and the reserve for grants is used up", unix.ENOSPC)
	case free.inodes+int64(h.inodes) < taskInodes/2:
		return fmt.Errorf("%w (no free inodes), and the reserve for grants is used up", unix.ENOSPC)
	}
	return nil
}

// IsInUse reports whether the file system is so full that Use has to free reserved space to run a task.
func (h *Headroom) IsInUse() bool {
	if h == nil {
		return false
	}
	free, err := h.free()
	return err == nil && (free.bytes <= taskBlocks*free.blockSize || free.inodes <= taskInodes)
}

// freeSpace is what a file system has left.
type freeSpace struct {
	bytes, inodes, blockSize int64
	isReadOnly               bool
}

func (h *Headroom) free() (freeSpace, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(filepath.Dir(h.dir), &st); err != nil {
		return freeSpace{}, err
	}

	const plenty = 1 << 32
	blocks := min(st.Bavail, plenty)
	inodes := min(st.Ffree, plenty)
	if st.Blocks == 0 { // a tmpfs without a size limit
		blocks = plenty
	}
	if st.Files == 0 {
		inodes = plenty
	}
	return freeSpace{bytes: int64(blocks) * int64(st.Bsize), inodes: int64(inodes), blockSize: int64(st.Bsize),
		isReadOnly: st.Flags&unix.ST_RDONLY != 0}, nil
}
