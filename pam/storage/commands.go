package storage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/atomicfile"
)

// commandPath names an empty file that exists once a grant's command has been started. It is deleted together with the
// grant's tombstone.
func commandPath(stem broker.Stem) string { return filepath.Join(commandDir, string(stem)) }

// MarkCommandTaken saves that a grant's command is starting, and reports whether that is the first time. Unlike Put, it
// fails if the disk does, because the command could otherwise run again after a reboot.
func (s *AgentDir) MarkCommandTaken(stem broker.Stem) (isFirst bool, err error) {
	err = s.write(func() error {
		if err := os.MkdirAll(s.Path(commandDir), 0o700); err != nil {
			return err
		}
		f, err := os.OpenFile(s.Path(commandPath(stem)), os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		return errors.Join(f.Sync(), f.Close(), atomicfile.SyncDir(s.Path(commandDir)), atomicfile.SyncDir(s.Path()))
	})
	if errors.Is(err, fs.ErrExist) {
		return false, nil
	}
	return err == nil, err
}
