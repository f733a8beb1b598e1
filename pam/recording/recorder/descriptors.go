package recorder

import "golang.org/x/sys/unix"

// The package works on raw file descriptors. Inherited descriptors are shared with other processes, so the package
// never changes their flags and must handle EAGAIN on all of them.
const (
	stdin   = 0
	stdout  = 1
	discard = 2  // /dev/null in this process; the session's standard error is the constant stderr
	none    = -1 // poll ignores a negative descriptor
)

func writeAll(fd int, data []byte) error {
	for len(data) > 0 {
		n, err := unix.Write(fd, data)
		switch {
		case isTransient(err):
			poll(fd, unix.POLLOUT, -1)
		case err != nil:
			return err
		default:
			data = data[n:]
		}
	}
	return nil
}

func isTransient(err error) bool { return err == unix.EINTR || err == unix.EAGAIN }

// poll waits for events on one descriptor and returns those that occurred. A timeout of -1 waits for ever.
func poll(fd int, events int16, milliseconds int) int16 {
	fds := []unix.PollFd{{Fd: int32(fd), Events: events}}
	for {
		if _, err := unix.Poll(fds, milliseconds); err != unix.EINTR {
			return fds[0].Revents
		}
	}
}

// release closes descriptors. A standard one becomes /dev/null, so that no other file takes its number.
func release(fds ...int) {
	for _, fd := range fds {
		if fd == stdin || fd == stdout || fd == stderr {
			_ = unix.Dup3(discard, fd, unix.O_CLOEXEC)
		} else if fd != none {
			unix.Close(fd)
		}
	}
}

func openNull() (int, error) { return unix.Open("/dev/null", unix.O_RDWR|unix.O_CLOEXEC, 0) }

type pipe struct{ read, write int }

func newPipe() (pipe, error) {
	var ends [2]int
	err := unix.Pipe2(ends[:], unix.O_CLOEXEC)
	return pipe{ends[0], ends[1]}, err
}

// latch is a one-time signal for goroutines that block in poll(2), like closing a channel. It is an eventfd that stays
// readable once it is set.
type latch int

const never latch = none

func newLatch() (latch, error) {
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC)
	return latch(fd), err
}

func (l latch) set() { _ = writeAll(int(l), []byte{1, 0, 0, 0, 0, 0, 0, 1}) } // nonzero in either byte order
