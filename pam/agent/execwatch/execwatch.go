// Package execwatch tells the agent which process starts one of a few programs, however briefly it runs. It has
// fanotify watch those files, not whole file systems. It asks for notifications rather than permission events, so the
// watch never makes a program wait for the agent.
package execwatch

import (
	"context"
	"encoding/binary"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/pam/system/filewatch"
)

// Watch watches programs for as long as the process lives.
type Watch struct {
	paths   []string
	started func(program string, pid int)
	changes filewatch.Watch
	events  *os.File // nil if the kernel refuses fanotify, as it does in most containers
	fd      int      // of events, or -1
	reading sync.Mutex

	isInstalled, isBlind atomic.Bool
}

// New returns a Watch for the programs at paths, which need not exist. From the first Refresh on, it calls started with
// the file name of each one that starts. The process may be gone by then. If the kernel has dropped events, pid is 0.
func New(paths []string, started func(program string, pid int)) *Watch {
	w := &Watch{paths: paths, started: started}
	var err error
	w.fd, err = unix.FanotifyInit(unix.FAN_CLASS_NOTIF|unix.FAN_CLOEXEC|unix.FAN_NONBLOCK, unix.O_RDONLY|unix.O_CLOEXEC)
	if err == nil {
		w.events = os.NewFile(uintptr(w.fd), "fanotify")
	}
	return w
}

// Refresh starts to watch the programs that were installed or replaced since the last call. It is not safe for
// concurrent use, and blocks on a hung file system.
func (w *Watch) Refresh() {
	if !w.changes.Changed() {
		return
	}
	w.changes.Add(w.paths...)

	var isInstalled, isBlind bool
	for _, path := range w.paths {
		if filecheck.Exists(path) {
			isInstalled = true
			isBlind = unix.FanotifyMark(w.fd, unix.FAN_MARK_ADD, unix.FAN_OPEN_EXEC, unix.AT_FDCWD, path) != nil || isBlind
		}
	}
	w.isInstalled.Store(isInstalled)
	w.isBlind.Store(isBlind)
}

// IsInstalled reports whether any of the programs exists.
func (w *Watch) IsInstalled() bool { return w.isInstalled.Load() }

// IsBlind reports whether a program exists that cannot be watched.
func (w *Watch) IsBlind() bool { return w.isBlind.Load() }

// Run handles events as they arrive, until ctx ends.
func (w *Watch) Run(ctx context.Context) {
	conn, err := w.events.SyscallConn()
	if err != nil {
		return
	}
	context.AfterFunc(ctx, func() { _ = w.events.SetReadDeadline(time.Now()) })
	_ = conn.Read(func(uintptr) bool { // returns only at that deadline
		w.Drain()
		return false
	})
}

// Drain handles the events that are waiting, but not those that arrive meanwhile. It blocks on a hung file system.
func (w *Watch) Drain() {
	w.reading.Lock()
	defer w.reading.Unlock()
	waiting, _ := unix.IoctlGetUint32(w.fd, unix.TIOCINQ) // FIONREAD; 0 without fanotify
	for range waiting / unix.FAN_EVENT_METADATA_LEN {
		var event unix.FanotifyEventMetadata
		var buffer [unix.FAN_EVENT_METADATA_LEN]byte
		if _, err := unix.Read(w.fd, buffer[:]); err != nil {
			w.started("", 0) // the kernel drops an event if it cannot open its file for us
			continue
		}
		_, _ = binary.Decode(buffer[:], binary.NativeEndian, &event) // the sizes match

		path, err := os.Readlink("/proc/self/fd/" + strconv.Itoa(int(event.Fd)))
		_ = unix.Close(int(event.Fd))
		switch {
		case err != nil: // the event that reports an overflow has no file
			w.started("", 0)
		case event.Pid != 0: // 0 is a process outside our pid namespace
			w.started(filepath.Base(path), int(event.Pid))
		}
	}
}
