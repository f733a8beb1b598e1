package atomicfile

import "github.com/rogpeppe/go-internal/robustio"

// SyncDir does nothing, because Windows cannot sync a directory.
func SyncDir(string) error { return nil }

// Rename is os.Rename. It retries for a moment, because Windows does not replace a file that another
// command or a virus scanner has open.
func Rename(from, to string) error { return robustio.Rename(from, to) }
