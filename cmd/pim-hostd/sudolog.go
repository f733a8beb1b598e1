package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"pim-ssh/pam/storage"
	"pim-ssh/pam/sudoers"
)

// prepareSudoLog creates sudo's log, so that sudo needs neither a free inode nor SELinux's permission to do so. It also
// moves in any log lines that an earlier release left in the state directory.
func prepareSudoLog(path string, agentDir *storage.AgentDir) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	for _, name := range []string{storage.SudoTakenFile, filepath.Base(sudoers.FormerLog)} {
		text, failed := agentDir.Read(name)
		if failed == nil {
			_, failed = f.Write(text)
		}
		if failed == nil {
			agentDir.Discard(name)
		} else if !errors.Is(failed, fs.ErrNotExist) {
			err = errors.Join(err, failed)
		}
	}
	return errors.Join(err, f.Close())
}
