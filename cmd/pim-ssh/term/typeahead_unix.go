//go:build unix

package term

import "golang.org/x/sys/unix"

// DropTypeahead forgets the lines that were typed and not read, so that none of them answers the next question.
func DropTypeahead() {
	tty, err := unix.Open(ttyInput, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return // the prompt will fail with the same error
	}
	defer unix.Close(tty)
	for line := make([]byte, 4096); ; {
		if n, _ := unix.Read(tty, line); n <= 0 {
			return
		}
	}
}
