package filewatch

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// maxQuiet is the time after which Changed returns true even if there was no inotify event. This catches writes through
// a memory mapping that stays open, which inotify does not report.
const maxQuiet = 5 * time.Minute

const events = unix.IN_ATTRIB | unix.IN_CREATE | unix.IN_DELETE | unix.IN_MOVE | unix.IN_DELETE_SELF | unix.IN_MOVE_SELF

// writes are the inotify events for changes to a file's content. They are requested for the paths given to Add, but not
// for those paths' parent directories.
const writes = unix.IN_MODIFY | unix.IN_CLOSE_WRITE

// localTypes are the local file systems. Unlike network file systems, they can be changed only through this machine's
// kernel, so inotify is reliable on them.
var localTypes = []uint32{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC,
	unix.TMPFS_MAGIC, unix.RAMFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC, unix.SQUASHFS_MAGIC, unix.EROFS_SUPER_MAGIC_V1,
	0x2fc12fc1 /* ZFS */}

// Watch watches paths with inotify, and notices changes to mounts. The zero value is ready, and a nil Watch always
// reports a change. It keeps two descriptors open for the life of the process, and is not safe for concurrent use.
type Watch struct {
	inotify    int
	mounts     int            // /proc/self/mountinfo
	wanted     map[event]bool // the events that count as a change; nil until both descriptors are open
	isBlind    bool           // a path could not be watched, so Changed is always true
	quietUntil time.Time      // Changed returns false until this time; a change resets it to zero
	buffer     []byte         // the buffer for reading inotify events
}

// event identifies the source of an inotify event: a watch descriptor, and a file name in the watched directory. The
// name anyName matches every file.
type event struct {
	wd   int
	name string
}

const anyName = "/"

// Changed reports whether any of the paths given to Add may have changed. Once it has returned true, it keeps returning
// true until the next call of Add.
func (w *Watch) Changed() bool {
	if w == nil || w.wanted == nil || w.isBlind {
		return true
	}
	fds := []unix.PollFd{{Fd: int32(w.inotify), Events: unix.POLLIN}, {Fd: int32(w.mounts), Events: unix.POLLPRI}}
	if _, err := unix.Poll(fds, 0); err != nil || (fds[0].Revents != 0 && w.readEvents()) || fds[1].Revents != 0 {
		w.quietUntil = time.Time{}
	}
	return !time.Now().Before(w.quietUntil)
}

// readEvents reports whether any pending event may be relevant. It reads only once, so that a busy directory cannot
// keep it looping.
func (w *Watch) readEvents() bool {
	if w.buffer == nil {
		w.buffer = make([]byte, 64<<10)
	}
	buffer := w.buffer
	n, err := unix.Read(w.inotify, buffer)
	// If the buffer is this full, there may be more events that we have not read. Assume that one of them is relevant.
	if err != nil || n > len(buffer)/2 {
		return true
	}

	for rest := buffer[:n]; len(rest) > 0; { // parse each struct inotify_event; the kernel never returns a partial event
		wd := int(int32(binary.NativeEndian.Uint32(rest)))
		end := unix.SizeofInotifyEvent + binary.NativeEndian.Uint32(rest[12:])
		name := string(bytes.TrimRight(rest[unix.SizeofInotifyEvent:end], "\x00"))
		// An event without a name is about the watched file itself, or says that events were lost.
		if name == "" || w.wanted[event{wd, anyName}] || w.wanted[event{wd, name}] {
			return true
		}
		rest = rest[end:]
	}
	return false
}

// Add sets the absolute paths to watch, which need not exist. It also watches the files in a directory, the targets of
// symlinks, and all parent directories. Each call replaces the previous list.
func (w *Watch) Add(paths ...string) {
	if w == nil || w.isBlind || (w.wanted == nil && !w.open()) {
		return
	}

	before := w.wanted
	seen := map[watched]int{}
	w.wanted = map[event]bool{}
	w.quietUntil = time.Now().Add(maxQuiet)
	for _, path := range paths {
		w.add(watched{filepath.Clean(path), writes}, seen)
	}

	for e := range w.wanted {
		if !before[e] { // a newly watched path may have changed since the caller listed it
			w.quietUntil = time.Time{}
		}
	}
}

func (w *Watch) open() bool {
	var err error
	if w.inotify, err = unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK); err != nil {
		return false
	}
	// Avoid os.Open: polling this file consumes its event, and Go's own poller would get there first.
	if w.mounts, err = unix.Open("/proc/self/mountinfo", unix.O_RDONLY|unix.O_CLOEXEC, 0); err != nil {
		unix.Close(w.inotify)
		return false
	}
	return true
}

// watched is a path and the additional inotify events to watch it for.
type watched struct {
	path string
	more uint32
}

// add watches a path, following symlinks, and returns its watch descriptor, or 0 if it does not exist. It watches from
// the root downwards, so that anything created meanwhile causes an event in its parent directory.
func (w *Watch) add(one watched, seen map[watched]int) int {
	if wd, again := seen[one]; again || one.path == os.DevNull { // masked units link to /dev/null, which is written constantly
		return wd
	}

	seen[one] = 0 // mark the path as visited now, because symlinks may form a loop
	dir := filepath.Dir(one.path)
	w.wanted[event{w.add(watched{dir, 0}, seen), filepath.Base(one.path)}] = true

	if target, err := os.Readlink(one.path); err == nil {
		if !filepath.IsAbs(target) {
			dir, err = filepath.EvalSymlinks(dir)
			target = filepath.Join(dir, target)
			w.isBlind = w.isBlind || err != nil
		}
		seen[one] = w.add(watched{filepath.Clean(target), one.more}, seen)
		return seen[one]
	}

	wd, err := unix.InotifyAddWatch(w.inotify, one.path, events|one.more|unix.IN_DONT_FOLLOW|unix.IN_MASK_ADD)
	if err != nil {
		w.isBlind = w.isBlind || (err != unix.ENOENT && err != unix.ENOTDIR)
		return 0
	}

	var fs unix.Statfs_t
	if unix.Statfs(one.path, &fs) == nil && !slices.Contains(localTypes, uint32(fs.Type)) {
		w.isBlind = true
	}
	seen[one] = wd
	if one.more != 0 {
		w.wanted[event{wd, anyName}] = true
	}
	return wd
}
