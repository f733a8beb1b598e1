package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"pim-ssh/pam/storage"
	"pim-ssh/pam/sudoers"
)

// prepareSudoLog creates sudo's log file in advance. sudo might be unable to create the file itself, if no inode is
// free or SELinux forbids it. Any log lines that an earlier release left in the state directory are moved into the
// file.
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
