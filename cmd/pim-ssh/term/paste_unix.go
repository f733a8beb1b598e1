//go:build unix

package term

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	maxPastedLine = 64 << 10
	// pasteInterval is the pause between non-blocking reads of the terminal. We cannot use a blocking read, because it
	// cannot be cancelled and would swallow the answer to the next prompt. We cannot use poll(2) either, because it
	// does not work for /dev/tty on macOS.
	pasteInterval = 20 * time.Millisecond
)

// PastedLines delivers the lines that the user pastes, until stop is called. The channel is nil if the terminal cannot be
// read. Line editing is off meanwhile, because it limits a line to 1024 bytes on macOS and 4096 on Linux.
func (t *Terminal) PastedLines() (lines <-chan string, stop func()) {
	if t.opt.NoInput {
		return nil, func() {}
	}

	tty, err := unix.Open(ttyInput, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, func() {}
	}
	before, err := unix.IoctlGetTermios(tty, getTermios)
	if err != nil || !inForeground(tty) {
		unix.Close(tty)
		return nil, func() {}
	}

	unbuffered := *before
	// Turn off line editing (ICANON). Turn off ECHOCTL too, or the terminal would echo a pasted line break as ^J.
	unbuffered.Lflag &^= unix.ICANON | unix.ECHOCTL
	// Ignore the error. Line editing then stays on, which only limits how long a pasted line can be.
	_ = unix.IoctlSetTermios(tty, setTermios, &unbuffered)

	pasted := make(chan string)
	ctx, cancel := context.WithCancel(context.Background())
	var reader sync.WaitGroup
	reader.Go(func() { readPasted(ctx, tty, pasted) })
	return pasted, func() {
		cancel()
		reader.Wait()
		if inForeground(tty) {
			_ = unix.IoctlSetTermios(tty, setTermios, before) // fails only if the terminal is gone
		}
		unix.Close(tty)
	}
}

// inForeground reports whether this process is the terminal's foreground job. A background job must not read or
// configure the terminal, because the kernel would suspend it.
func inForeground(tty int) bool {
	group, err := unix.IoctlGetInt(tty, unix.TIOCGPGRP)
	return err == nil && group == unix.Getpgrp()
}

func readPasted(ctx context.Context, tty int, lines chan<- string) {
	var line []byte
	for ctx.Err() == nil {
		switch b, ok := readByte(tty); {
		case !ok:
			time.Sleep(pasteInterval)
		case b != '\n' && b != '\r' && len(line) < maxPastedLine:
			line = append(line, b)
		default:
			select {
			case lines <- string(line):
			case <-ctx.Done():
			}
			line = nil
		}
	}
}

func readByte(tty int) (b byte, ok bool) {
	if !inForeground(tty) {
		return 0, false
	}
	var buffer [1]byte
	n, _ := unix.Read(tty, buffer[:])
	return buffer[0], n == 1
}
