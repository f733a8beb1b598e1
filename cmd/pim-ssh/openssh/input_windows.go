package openssh

import (
	"os"
	"unsafe"

	"golang.org/x/sys/windows"
)

// bytesInPipe returns how many bytes are waiting in a pipe.
func bytesInPipe(pipe *os.File) int {
	var count uint32 // it stays 0 for anything but a pipe
	peek := windows.NewLazySystemDLL("kernel32.dll").NewProc("PeekNamedPipe")
	_, _, _ = peek.Call(pipe.Fd(), 0, 0, 0, uintptr(unsafe.Pointer(&count)), 0)
	return int(count)
}
