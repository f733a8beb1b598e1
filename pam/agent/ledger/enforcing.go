package ledger

import (
	"errors"
	"io/fs"
	"os"
	"time"

	"pim-ssh/pam/storage"
)

// enforcingPatience is how long an answer to sshd or sudo waits for the disk, once.
const enforcingPatience = 250 * time.Millisecond

// IsEnforcing looks at the disk each time. While the disk hangs, the last answer stays valid.
func (l *Ledger) IsEnforcing() bool {
	is, err := storage.Wait(&l.enforcingDisk, func() (bool, error) { return l.readEnforcing(), nil })
	if err != nil {
		return l.wasEnforcing.Load()
	}
	l.wasEnforcing.Store(is)
	return is
}

// readEnforcing follows the same rule as the C module: this host only observes when the directory is plainly absent, and
// not when it cannot be read.
func (l *Ledger) readEnforcing() bool {
	_, err := os.Lstat(l.config.EnforcingDir)
	return !errors.Is(err, fs.ErrNotExist)
}
