package term

import (
	"os"

	"golang.org/x/sys/windows"
)

// DropTypeahead discards unread console input, so that text typed earlier is not taken as the answer to the next
// prompt.
func DropTypeahead() {
	if tty, err := os.OpenFile(ttyInput, os.O_RDWR, 0); err == nil { // on error, the prompt will fail too
		defer tty.Close()
		_ = windows.FlushConsoleInputBuffer(windows.Handle(tty.Fd()))
	}
}
