package term

import (
	"os"

	"golang.org/x/sys/windows"
)

// DropTypeahead forgets what was typed and not read, so that none of it answers the next question.
func DropTypeahead() {
	if tty, err := os.OpenFile(ttyInput, os.O_RDWR, 0); err == nil { // on error, the prompt will fail too
		defer tty.Close()
		_ = windows.FlushConsoleInputBuffer(windows.Handle(tty.Fd()))
	}
}
