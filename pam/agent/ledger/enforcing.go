package ledger

import (
	"errors"
	"io/fs"
	"os"
	"time"
)

// enforcingPatience is how long IsEnforcing waits for a hung disk, and so delays an answer to sshd or sudo. Only the
// first call waits; later calls return at once until the disk responds.
const enforcingPatience = 250 * time.Millisecond

// IsEnforcing reports whether this host enforces. It reads the disk each time, and uses the last result if that hangs.
func (l *Ledger) IsEnforcing() bool {
	enforcing, err := l.enforcingDisk.Wait(func() (bool, error) { return l.readEnforcing(), nil })
	if err != nil {
		return l.wasEnforcing.Load()
	}
	l.wasEnforcing.Store(enforcing)
	return enforcing
}

// readEnforcing fails closed, like the PAM module: the host is in observe mode only if the directory does not exist,
// and not if it cannot be read.
func (l *Ledger) readEnforcing() bool {
	_, err := os.Lstat(l.config.EnforcingDir)
	return !errors.Is(err, fs.ErrNotExist)
}
