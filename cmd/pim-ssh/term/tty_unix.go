//go:build unix

package term

// The person's terminal, wherever standard input and output go.
const ttyInput, ttyOutput = "/dev/tty", "/dev/tty"
