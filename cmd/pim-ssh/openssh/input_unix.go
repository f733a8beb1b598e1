//go:build unix

package openssh

import (
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// bytesInPipe returns how many bytes are waiting in a pipe or a socket.
func bytesInPipe(pipe *os.File) int {
	fionread := uint(0x4004667f) // package unix does not define FIONREAD
	if runtime.GOOS == "linux" {
		fionread = 0x541b
	}
	count, _ := unix.IoctlGetInt(int(pipe.Fd()), fionread) // it stays 0 for a device such as /dev/null
	return count
}
