package recorder

import (
	"cmp"
	"io"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// input relays sudo's standard input to the command, but consumes only the bytes that the command actually reads.
// Otherwise the first sudo in `while read x; do sudo true; done <list` would swallow the rest of the list, and unread
// input would be recorded.
//
// It peeks at the next page of input, and writes a copy into the command's pipe. That pipe holds only one page, so it
// becomes writable again exactly when the command has read everything.
type input struct {
	to     int
	peek   func([]byte) (int, error) // reads standard input without consuming it
	skip   func(n int)               // consumes n bytes of standard input
	record func([]byte)

	// mu makes writing to the pipe and updating in.offered one atomic step. The settle method compares the two to find
	// out how much the command has read.
	mu      sync.Mutex
	offered []byte // bytes written to the pipe, but not yet consumed from standard input or recorded
}

// newInput creates the relay for standard input. The fileType argument, such as unix.S_IFIFO, says what kind of file
// standard input is. It also returns the pipe descriptor that the command should read from instead.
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
	default: // A device cannot be read without consuming the data. So peek does a normal read, and skip has nothing to do.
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
		// Wake up every half second to record what the command has read so far. The command may leave part of the data
		// in the pipe for a long time, as a shell does when it reads one line and then runs it.
		events := poll(in.to, unix.POLLOUT, 500)
		switch {
		case in.settle() == 0:
			return nil
		case events&unix.POLLERR != 0:
			err = unix.EPIPE
		// The pipe is writable but not empty, so the command must have enlarged it. Shrink it again, or this loop would
		// spin.
		case events&unix.POLLOUT != 0:
			_ = in.shrink()
		}
	}

	in.mu.Lock()
	defer in.mu.Unlock()
	in.offered = nil
	return err
}

// settle finds out which bytes the command has read from the pipe since the last call. It records those bytes and
// consumes them from the real standard input. It returns how many bytes are still unread in the pipe.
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
