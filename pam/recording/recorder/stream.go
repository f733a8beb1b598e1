package recorder

import (
	"bytes"
	"errors"
	"io"

	"golang.org/x/sys/unix"
)

const bufferSize = 64 << 10 // the default capacity of a pipe

// stream carries bytes from one descriptor to another.
type stream struct {
	from, to int          // file descriptors; the destination is -1 (none) if the data is only recorded
	record   func([]byte) // sees bytes before they are passed on; may be nil
}

// errInterrupted is returned by stream.copy when it is told to stop through its latch.
var errInterrupted = errors.New("interrupted")

// copy records and forwards bytes until the source ends (io.EOF) or the destination's reader is gone (EPIPE). It also
// stops, with errInterrupted, when another goroutine calls until.set.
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

// drain copies the data already written to the source. It returns even if a process keeps writing.
func (s stream) drain() error {
	buffer := make([]byte, bufferSize)
	// Copy only about as many bytes as are waiting now. For a terminal, unread (the TIOCINQ ioctl) can report too few,
	// so the limit is never below two full buffers.
	for left := max(unread(s.from), 2*bufferSize); left > 0 && poll(s.from, unix.POLLIN, 0) != 0; {
		n, err := s.pass(buffer)
		if err != nil {
			return err
		}
		left -= n
	}
	return nil
}

// pass reads once from the source, and records and forwards the data.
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

// awaitBytes waits until the source is readable. It also watches the destination, so that a closed reader is noticed
// even while the command prints nothing.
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

// unread returns the number of unread bytes in a pipe. It works on either end.
func unread(fd int) int {
	n, _ := unix.IoctlGetUint32(fd, unix.TIOCINQ)
	return int(n)
}

// byLines returns a function that buffers data and invokes the callback for every complete line. An unterminated line
// is passed on once it reaches bufferSize.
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
