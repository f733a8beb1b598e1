package system

import (
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// KernelFiles reads small files in /proc and /sys for a caller that polls them. It keeps them open, because opening one
// costs several times as much as reading it. The zero value is ready, and is safe for concurrent use.
type KernelFiles struct {
	mu     sync.Mutex // guards the rest
	open   map[string]*os.File
	buffer [BufferSize]byte
}

// Read returns the current content of a file, up to BufferSize bytes, or "" if it cannot be read.
func (k *KernelFiles) Read(path string) string {
	k.mu.Lock()
	defer k.mu.Unlock()

	file := k.open[path]
	if file == nil {
		// Avoid os.Open, which would register the file with the Go runtime's poller (epoll).
		fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err != nil {
			return ""
		}
		if k.open == nil {
			k.open = map[string]*os.File{}
		}
		file = os.NewFile(uintptr(fd), path)
		k.open[path] = file
	}

	n, err := unix.Pread(int(file.Fd()), k.buffer[:], 0)
	if err != nil { // the file's cgroup was removed, so reopen the path next time
		file.Close()
		delete(k.open, path)
		return ""
	}
	return string(k.buffer[:n])
}
