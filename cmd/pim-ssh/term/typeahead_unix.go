//go:build unix

package term

import "golang.org/x/sys/unix"

// DropTypeahead discards unread terminal input, so that a line typed earlier is not taken as the answer to the next
// prompt.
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
