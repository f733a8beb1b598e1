//go:build !windows

package ssh

// shortPath has nothing to do: only Windows has second names for files.
func shortPath(path string) string { return path }
