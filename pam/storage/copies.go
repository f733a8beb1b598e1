package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/statement"
)

// Each change that is not on disk yet is backed up to a file in /run (its copy), so that it survives a restart of the
// agent.
//
// A reboot loses those copies, and the next agent must be able to detect that. We cannot write a marker when the disk
// fails, because it may be read-only by then. So the agent creates the marker, reportingFile, when it starts, and
// removes it when it stops with everything saved. If a new agent finds the marker but no complete set of copies, it
// knows that reports may have been lost.

const (
	// reportingFile is a marker for detecting an unclean stop. It exists from the agent's start until the agent stops
	// with everything saved. The scripts in packaging/lab use this name too, to delete the marker when they clone a
	// running machine.
	reportingFile = "reporting"
	// copyDirPrefix starts the name of the directory in /run that holds the copies of unsaved changes. The rest of the
	// name is a hash of the host's identity key.
	copyDirPrefix = "reports-"
	// completeFile is a marker in that directory in /run. It exists only while all unsaved changes have been copied
	// there successfully.
	completeFile = "complete"
	// lostFile is a marker next to completeFile. It means that changes may have been lost, and that the brokers have
	// not been told yet. The agent tells them by skipping some report sequence numbers, and then removes the marker.
	lostFile = "lost"
	// The copy in /run of a file such as reports/1.json is named file+reports+1.json. The copy's first byte says
	// whether the file was written or removed.
	copyPrefix, copySeparator = "file+", "+"
	copyWritten, copyRemoved  = 'w', 'r'
	// minFreeInRun is the free space in /run, in bytes, below which no more copies are written there. Opening a grant
	// needs space in /run too.
	minFreeInRun = 8 << 20
)

// TakeOver prepares s for use by the running agent. From then on, writes never fail or block for long, because a change
// that the disk does not accept is kept in memory. It also loads the unsaved changes that an earlier agent left in
// runDir.
//
// Call it before anything else uses the state directory. Further calls do nothing.
func (s *AgentDir) TakeOver(runDir string) error {
	u := &s.unsaved
	if u.copyDir != "" {
		return nil
	}

	identity, err := s.Read(identityFile)
	if errors.Is(err, fs.ErrNotExist) && !s.Has(EnrolmentFile) {
		return ErrNotEnrolled
	}
	if err != nil {
		return fmt.Errorf("identity key: %w", err)
	}

	identityHash := statement.HashOf(identity).String()
	dir := filepath.Join(runDir, copyDirPrefix+identityHash[:16])
	changes, unread := readCopies(dir)
	u.isFirstAgent = errors.Is(unread, fs.ErrNotExist)
	if u.isFirstAgent {
		u.mayBeLost = s.Has(reportingFile)
	} else {
		u.mayBeLost = unread != nil || !hasFlag(filepath.Join(dir, completeFile))
	}

	u.copyDir = dir
	u.identity = string(identity)
	u.uncopied = map[string]bool{}
	u.changes = map[string]*change{}
	for path, c := range changes {
		u.changes[path] = &c
	}

	if err := os.MkdirAll(dir, 0o700); err != nil {
		s.log.Error("cannot create the directory for unsaved state; if the disk fails too, restarting the agent loses some", "error", err)
	}
	lostPath := filepath.Join(dir, lostFile)
	u.mayBeLost = u.mayBeLost || hasFlag(lostPath)
	if u.mayBeLost {
		setFlag(lostPath, true)
	}
	// Normally, create completeFile. But if there may be a loss and creating lostFile has failed, remove completeFile
	// instead. A missing completeFile also tells the next agent that changes may be lost.
	setFlag(filepath.Join(dir, completeFile), !u.mayBeLost || hasFlag(lostPath))
	return nil
}

// putCopy copies a change to /run. The caller holds mu.
func (u *unsaved) putCopy(path string, c change) {
	if u.copyDir == "" {
		return
	}
	err := u.writeCopy(path, c)
	u.noteCopied(path, err == nil)
	if err != nil {
		_ = os.Remove(u.copyOf(path)) // any older copy is now out of date
	}
}

// dropCopy removes the backup in /run of the unsaved change to path. The caller holds mu.
func (u *unsaved) dropCopy(path string) {
	if u.copyDir != "" {
		err := atomicfile.RemoveNoSync(u.copyOf(path))
		u.noteCopied(path, err == nil)
	}
}

func hasFlag(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// noteCopied records whether the backup of path in /run is up to date. It keeps the marker completeFile in step, so
// that the marker exists only while all backups are up to date.
//
// It is safe to ignore errors here. Removing the marker works even if /run is full. If creating it fails, the worst
// result is that the next agent wrongly tells the brokers that reports were lost.
func (u *unsaved) noteCopied(path string, isCopied bool) {
	wasComplete := len(u.uncopied) == 0
	delete(u.uncopied, path)
	if !isCopied {
		u.uncopied[path] = true
	}
	isComplete := len(u.uncopied) == 0
	if isComplete != wasComplete {
		setFlag(filepath.Join(u.copyDir, completeFile), isComplete)
	}
}

// setFlag creates or removes an empty file, which needs no free space.
func setFlag(path string, isSet bool) {
	if isSet {
		_ = os.WriteFile(path, nil, 0o600)
	} else {
		_ = os.Remove(path)
	}
}

func (u *unsaved) copyOf(path string) string {
	return filepath.Join(u.copyDir, copyPrefix+strings.ReplaceAll(path, "/", copySeparator))
}

// checkSpaceForCopies fails if /run is too full for more copies.
func checkSpaceForCopies(dir string) error {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return err
	}
	if st.Blocks > 0 && st.Bavail*uint64(st.Bsize) < minFreeInRun { // a tmpfs without a limit has no blocks
		return unix.ENOSPC
	}
	return nil
}

func (u *unsaved) writeCopy(path string, c change) error {
	if err := checkSpaceForCopies(u.copyDir); err != nil {
		return err
	}
	kind := byte(copyWritten)
	if c.isRemoved {
		kind = copyRemoved
	}
	return atomicfile.WriteNoSync(u.copyOf(path), append([]byte{kind}, c.data...))
}

// readCopies returns the changes in a directory of copies. If one cannot be read, it returns the others and an error.
func readCopies(dir string) (map[string]change, error) {
	entries, err := os.ReadDir(dir)
	changes := map[string]change{}
	for _, e := range entries {
		name, isCopy := strings.CutPrefix(e.Name(), copyPrefix)
		if !isCopy {
			continue
		}
		path := strings.ReplaceAll(name, copySeparator, "/")
		file := filepath.Join(dir, e.Name())
		data, unread := os.ReadFile(file)
		lacksKind := len(data) == 0 || (data[0] != copyWritten && data[0] != copyRemoved)
		if unread != nil || lacksKind || !filepath.IsLocal(path) {
			removeErr := os.Remove(file)
			err = errors.Join(err, unread, fmt.Errorf("%s is damaged", e.Name()), removeErr)
			continue
		}
		changes[path] = change{data: data[1:], isRemoved: data[0] == copyRemoved}
	}
	return changes, err
}
