package report

import (
	"bytes"
	"errors"
	"io/fs"
	"slices"

	"pim-ssh/pam/storage"
)

// sudo's log is in /run, so that sudo never has to wait for a disk. A line stays in that log for a few seconds before
// it is reported, and a power cut in that time would lose it. So each poll backs up the unreported lines to the state
// directory.

// maxBackup is how many bytes of sudo's log are copied to disk, enough for a few hundred runs. A power cut loses any
// lines beyond that. The loss is not silent, because brokers see a gap in the report numbers after every power cut.
const maxBackup = 1 << 20

// backUp saves the lines that are not reported yet, if they have changed.
func (r *sudoRuns) backUp() {
	text := r.taken[:min(len(r.taken), maxBackup)]
	text = slices.Concat(text, r.file.Peek(maxBackup-len(text)))
	switch {
	case bytes.Equal(text, r.backup):
	case len(text) == 0:
		r.out.agentDir.Discard(storage.SudoBackupFile)
	default:
		r.out.agentDir.Keep(text, storage.SudoBackupFile)
		r.out.agentDir.Sync("")
	}
	r.backup = text
}

// restore copies the unreported lines from the backup on disk to sudo's log in /run, which a reboot empties. If the log
// is not empty, only the agent has restarted, and the log still has those lines.
func (r *sudoRuns) restore() {
	var err error
	if r.backup, err = r.out.agentDir.Read(storage.SudoBackupFile); err == nil && r.file.IsEmpty() {
		err = r.file.Restore(r.backup)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.journal.Error("cannot restore sudo's log; the last commands before the reboot are not reported", "error", err)
	}
}
