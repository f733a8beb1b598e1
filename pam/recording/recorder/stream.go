package recorder

import (
	"bytes"
	"errors"
	"io"

	"golang.org/x/sys/unix"
)

// The package works on plain descriptors. Those that it inherits are shared with other processes, so it never changes
// their flags, and expects EAGAIN from each.
const (
	stdin   = 0
	stdout  = 1
	discard = 2  // /dev/null; the session's standard error is stderr
	none    = -1 // poll passes over it
)

const bufferSize = 64 << 10 // what a pipe holds

// stream carries bytes from one descriptor to another.
type stream struct {
	from, to int          // to may be none
	record   func([]byte) // sees bytes before they are passed on; may be nil
}

// errInterrupted is copy's error when its latch is set.
var errInterrupted = errors.New("interrupted")

// copy carries bytes until the source ends (io.EOF), the reader is gone (EPIPE), or the latch is set.
func (s stream) copy(until latch) error {
	buffer := make([]byte, bufferSize)
	for {
		if err := awaitBytes(s.from, s.to, until); err != nil {
			return err
		}
		if _, err := s.pass(buffer); err != nil {
			return err
		}
	}
}

// drain carries what has been written to the source so far. It ends also if somebody goes on writing.
func (s stream) drain() error {
	buffer := make([]byte, bufferSize)
	// A terminal holds more than it admits.
	for left := max(unread(s.from), 2*bufferSize); left > 0 && poll(s.from, unix.POLLIN, 0) != 0; {
		n, err := s.pass(buffer)
		if err != nil {
			return err
		}
		left -= n
	}
	return nil
}

// pass carries the bytes of one read.
func (s stream) pass(buffer []byte) (int, error) {
	n, err := unix.Read(s.from, buffer)
	switch {
	case isTransient(err):
		return 0, nil
	case err != nil:
		return 0, err
	case n == 0:
		return 0, io.EOF
	}
	if s.record != nil {
		s.record(buffer[:n])
	}
	if s.to == none {
		return n, nil
	}
	return n, writeAll(s.to, buffer[:n])
}

// awaitBytes waits until from can be read. It watches to as well, so that a quiet command learns that its reader left.
func awaitBytes(from, to int, until latch) error {
	fds := []unix.PollFd{{Fd: int32(until), Events: unix.POLLIN}, {Fd: int32(to)}, {Fd: int32(from), Events: unix.POLLIN}}
	for {
		_, err := unix.Poll(fds, -1)
		switch {
		case isTransient(err):
		case err != nil:
			return err
		case fds[0].Revents != 0:
			return errInterrupted
		case fds[1].Revents != 0:
			return unix.EPIPE
		default:
			return nil
		}
	}
}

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

// poll returns what happened to one descriptor within some milliseconds; -1 has no limit.
func poll(fd int, events int16, milliseconds int) int16 {
	fds := []unix.PollFd{{Fd: int32(fd), Events: events}}
	for {
		if _, err := unix.Poll(fds, milliseconds); err != unix.EINTR {
			return fds[0].Revents
		}
	}
}

// unread returns how many bytes wait in a pipe. Either end can ask.
func unread(fd int) int {
	n, _ := unix.IoctlGetUint32(fd, unix.TIOCINQ)
	return int(n)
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

// latch is a descriptor that stays readable once it is set, and so ends any number of polls.
type latch int

const never latch = none

func newLatch() (latch, error) {
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC)
	return latch(fd), err
}

func (l latch) set() { _ = writeAll(int(l), []byte{1, 0, 0, 0, 0, 0, 0, 1}) } // no zero in either byte order

// byLines returns a function that takes bytes, and calls each for every line in them. A line without end is cut.
func byLines(end string, each func(line []byte)) func([]byte) {
	var rest []byte
	return func(data []byte) {
		rest = append(rest, data...)
		for {
			line, after, found := bytes.Cut(rest, []byte(end))
			if !found && len(rest) < bufferSize {
				return
			}
			each(line)
			rest = after
		}
	}
}
