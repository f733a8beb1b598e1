package recorder

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"pim-ssh/broker/protocol/recording"
)

// terminal is a new pseudo-terminal for the command. The recorder relays between it and sshd's terminal, which is the
// recorder's standard input and output. The recorder keeps the slave side open, so that the master side reports no
// hang-up when the command closes the terminal.
type terminal struct {
	master, slave int
	name          string
	modes         *unix.Termios // the original terminal modes, as sshd set them
	resized       chan os.Signal
}

func openTerminal() (*terminal, error) {
	t := &terminal{resized: make(chan os.Signal, 1)}
	if err := t.open(); err != nil {
		return nil, fmt.Errorf("cannot open a terminal for recording: %w; `ssh -T` works without one", err)
	}
	signal.Notify(t.resized, unix.SIGWINCH)
	return t, nil
}

func (t *terminal) open() (err error) {
	const flags = unix.O_RDWR | unix.O_NOCTTY | unix.O_CLOEXEC
	if t.modes, err = unix.IoctlGetTermios(stdin, unix.TCGETS); err != nil {
		return err
	}
	if t.master, err = unix.Open("/dev/ptmx", flags|unix.O_NONBLOCK, 0); err != nil {
		return err
	}
	number, err := unix.IoctlGetUint32(t.master, unix.TIOCGPTN)
	if err = cmp.Or(err, unix.IoctlSetPointerInt(t.master, unix.TIOCSPTLCK, 0)); err != nil {
		return err
	}

	t.name = fmt.Sprintf("/dev/pts/%d", number)
	if t.slave, err = unix.Open(t.name, flags, 0); err != nil {
		return err
	}
	return unix.IoctlSetTermios(t.slave, unix.TCSETS, t.modes)
}

// copySize copies the size of sshd's terminal to the command's terminal. If the size is unknown or zero, it returns
// 80x24 for the recording.
func (t *terminal) copySize() (columns, rows int) {
	size, err := unix.IoctlGetWinsize(stdin, unix.TIOCGWINSZ)
	if err != nil || unix.IoctlSetWinsize(t.master, unix.TIOCSWINSZ, size) != nil || size.Col == 0 || size.Row == 0 {
		return 80, 24
	}
	return int(size.Col), int(size.Row)
}

// makeRaw puts sshd's terminal into raw mode, so that only the command's terminal handles line editing, echo and
// signals. It first reads the lines that the user has already typed, and returns them. Switching to raw mode would turn
// each Ctrl-D in those lines into a NUL.
func (t *terminal) makeRaw() (typed []byte) {
	if t.modes.Lflag&unix.ICANON != 0 {
		lines := *t.modes
		lines.Lflag &^= unix.ECHO | unix.ISIG
		lines.Cc = [len(lines.Cc)]uint8{} // disable all control characters, such as Ctrl-D, for further input
		_ = unix.IoctlSetTermios(stdin, unix.TCSETS, &lines)
		line := make([]byte, 4096)
		for len(typed) < bufferSize && poll(stdin, unix.POLLIN, 0) == unix.POLLIN {
			n, err := unix.Read(stdin, line)
			if err != nil {
				break
			}
			typed = append(typed, line[:n]...)
			if n == 0 || line[n-1] != '\n' {
				typed = append(typed, t.modes.Cc[unix.VEOF])
			}
		}
	}
	_, _ = term.MakeRaw(stdin) // this fails after a hang-up, which the next read detects
	return typed
}

func (t *terminal) restore() { _ = unix.IoctlSetTermios(stdin, unix.TCSETS, t.modes) }

// errHungUp makes the recorder exit. That closes the master, so the kernel hangs up the command's terminal too.
var errHungUp = errors.New("the terminal was hung up")

// runOnTerminal runs the command on a pseudo-terminal. It returns when the command has exited and all its output has
// been forwarded. Like sshd, it does not wait for background children. Only output is recorded, so typed text appears
// in the recording only if it is echoed.
func (l *login) runOnTerminal(t *terminal) (status syscall.WaitStatus, err error) {
	exited, err := newLatch()
	if err != nil {
		return 0, err
	}

	typed := t.makeRaw()
	os.Setenv("SSH_TTY", t.name)
	pid, err := l.startCommand(l.inShell(), t.slave, t.slave, t.slave)
	if err != nil {
		return 0, err
	}

	go func() {
		_ = writeAll(t.master, typed)
		_ = stream{from: stdin, to: t.master}.copy(never)
	}()
	go func() {
		for range t.resized {
			columns, rows := t.copySize()
			l.sender.Add(recording.KindResize, fmt.Appendf(nil, "%dx%d", columns, rows))
		}
	}()

	waited := make(chan syscall.WaitStatus, 1)
	go func() {
		status, _ := wait(pid) // nothing else reaps this child
		waited <- status
		exited.set()
	}()

	output := stream{t.master, stdout, func(data []byte) { l.sender.AddAll(recording.KindOutput, data) }}
	if output.copy(exited) != errInterrupted {
		// Hang up the command now. The recorder's exit would do that too, but only after the recorder has waited for
		// the agent.
		_ = unix.Kill(pid, unix.SIGHUP)
		return 0, errHungUp
	}
	_ = output.drain()
	return <-waited, nil
}
