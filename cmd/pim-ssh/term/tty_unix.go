//go:build unix

package term

// The user's terminal, even if stdin and stdout are redirected.
const ttyInput, ttyOutput = "/dev/tty", "/dev/tty"
