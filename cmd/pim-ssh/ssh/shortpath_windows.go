package ssh

import "syscall"

// shortPath returns a path in names of 8.3 characters, such as C:\PROGRA~1. A volume may have none; then the path stays.
func shortPath(path string) string {
	long, err := syscall.UTF16PtrFromString(path)
	if err != nil {
		return path
	}
	short := make([]uint16, syscall.MAX_PATH)
	if n, err := syscall.GetShortPathName(long, &short[0], uint32(len(short))); err != nil || int(n) >= len(short) {
		return path
	}
	return syscall.UTF16ToString(short)
}
