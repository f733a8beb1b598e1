//go:build unix

package term

import "golang.org/x/sys/unix"

// DropTypeahead discards unread terminal input, so that text typed earlier is not taken as the answer to the next
// prompt.
func DropTypeahead() {
	tty, err := unix.Open(ttyInput, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return // the prompt will fail with the same error
	}
	defer unix.Close(tty)
	if modes, err := unix.IoctlGetTermios(tty, getTermios); err == nil {
		_ = unix.IoctlSetTermios(tty, setTermiosAndFlush, modes) // reading would miss a line that has no Enter yet
	}
}
