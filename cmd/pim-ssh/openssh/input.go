package openssh

import (
	"io"
	"os"

	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// CheckNoInput fails if standard input is a pipe or a file with unread bytes. A command gets only approved input, so
// "cat >FILE" would empty the file. The check neither blocks nor consumes anything, because the caller's shell may be
// reading from the same input.
func CheckNoInput() error {
	if term.IsTerminal(os.Stdin) {
		return nil
	}
	unread := bytesInPipe(os.Stdin)
	if offset, err := os.Stdin.Seek(0, io.SeekCurrent); err == nil && unread == 0 {
		unread, _ = os.Stdin.ReadAt(make([]byte, 1), offset) // what cannot be read is no input
	}
	if unread == 0 {
		return nil
	}
	return cli.Usage("add --input -, so that it is approved too; if it is not meant for the command, add </dev/null",
		"standard input has data, but the command would get none, because nobody has approved that data")
}
