package recorder

import (
	"cmp"
	"io"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// input relays sudo's standard input to the command, but consumes only the bytes that the command has read. That way
// `while read x; do sudo true; done <list` sees the whole list, and unread input is not recorded.
//
// It offers the command a copy of the next page, in a pipe that holds one page and so is writable only when empty.
type input struct {
	to     int
	peek   func([]byte) (int, error) // reads standard input without consuming it
	skip   func(n int)               // consumes n bytes of standard input
	record func([]byte)

	// mu is held while in.offered or the pipe's content changes, so that the settle method sees a consistent state.
	mu      sync.Mutex
	offered []byte // bytes written to the pipe, but not yet consumed from standard input or recorded
}

// newInput returns the input for a standard input of that type, and the descriptor from which the command reads it.
func newInput(fileType uint32, record func([]byte)) (*input, int, error) {
	p, err := newPipe()
	if err != nil {
		return nil, none, err
	}
	in := &input{to: p.write, record: record}
	err = in.shrink()

	taken := make([]byte, os.Getpagesize())
	_, errSeek := unix.Seek(stdin, 0, io.SeekCurrent)
	switch {
	case fileType == unix.S_IFIFO:
		scratch, errPipe := newPipe()
		null, errNull := openNull()
		err = cmp.Or(err, errPipe, errNull)
		in.peek = func(b []byte) (int, error) {
			if n, err := unix.Tee(stdin, scratch.write, len(b), unix.SPLICE_F_NONBLOCK); n <= 0 {
				return 0, err
			}
			return unix.Read(scratch.read, b)
		}
		in.skip = func(n int) { _, _ = unix.Splice(stdin, nil, null, nil, n, unix.SPLICE_F_NONBLOCK) }
	case fileType == unix.S_IFSOCK:
		in.peek = func(b []byte) (int, error) {
			n, _, err := unix.Recvfrom(stdin, b, unix.MSG_PEEK|unix.MSG_DONTWAIT)
			return n, err
		}
		in.skip = func(n int) { _, _, _ = unix.Recvfrom(stdin, taken[:n], unix.MSG_DONTWAIT) }
	case fileType != unix.S_IFCHR && errSeek == nil:
		in.peek = func(b []byte) (int, error) {
			offset, _ := unix.Seek(stdin, 0, io.SeekCurrent)
			return unix.Pread(stdin, b, offset)
		}
		in.skip = func(n int) { _, _ = unix.Seek(stdin, int64(n), io.SeekCurrent) }
	default: // a device has no way to look ahead
		in.peek = func(b []byte) (int, error) { return unix.Read(stdin, b) }
		in.skip = func(int) {}
	}
	return in, p.read, err
}

// shrink makes the pipe hold one page.
func (in *input) shrink() error {
	_, err := unix.FcntlInt(uintptr(in.to), unix.F_SETPIPE_SZ, os.Getpagesize())
	return err
}

// copy relays input until standard input ends (io.EOF) or the pipe has no reader left (EPIPE).
func (in *input) copy() error {
	page := make([]byte, os.Getpagesize())
	for {
		if err := awaitBytes(stdin, in.to, never); err != nil {
			return err
		}
		switch n, err := in.peek(page); {
		case isTransient(err):
		case err != nil:
			return err
		case n == 0:
			return io.EOF
		default:
			if err := in.offer(page[:n]); err != nil {
				return err
			}
		}
	}
}

// offer writes data to the command's pipe. It returns once the command has read all of it, or can no longer read.
func (in *input) offer(data []byte) error {
	in.mu.Lock()
	err := writeAll(in.to, data)
	if err == nil {
		in.offered = data
	}
	in.mu.Unlock()

	for err == nil {
		// A shell reads only one line before running it, so check every half second for a partly read page and record
		// that part.
		events := poll(in.to, unix.POLLOUT, 500)
		switch {
		case in.settle() == 0:
			return nil
		case events&unix.POLLERR != 0:
			err = unix.EPIPE
		case events&unix.POLLOUT != 0: // the command has enlarged the pipe, so poll would never wait again
			_ = in.shrink()
		}
	}

	in.mu.Lock()
	defer in.mu.Unlock()
	in.offered = nil
	return err
}

// settle consumes and records the bytes that the command has read so far, and returns how many it has yet to read.
func (in *input) settle() int {
	in.mu.Lock()
	defer in.mu.Unlock()
	if len(in.offered) == 0 {
		return 0
	}
	if n := len(in.offered) - unread(in.to); n > 0 {
		in.record(in.offered[:n])
		in.skip(n)
		in.offered = in.offered[n:]
	}
	return len(in.offered)
}
