//go:build unix

package keys

// Protect does nothing on Unix, where ssh checks only a file's mode and owner.
func Protect(string) {}
