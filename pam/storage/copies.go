package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/statement"
)

// Each unsaved change has a copy in /run, so that restarting the agent undoes none. A reboot loses the copies, and a disk
// that has turned read-only cannot record that loss. So the agent marks the disk when it starts, and removes the mark when
// it stops with everything saved. An agent that finds the mark without a complete set of copies knows that reports may
// be lost.

const (
	// reportingFile exists on disk from the agent's start until it stops with everything saved. packaging/lab removes
	// it from copies of running machines.
	reportingFile = "reporting"
	copyDirPrefix = "reports-" // the prefix of the directory of copies in /run; a hash of the host's identity follows
	// completeFile exists in copyDir while every unsaved change has a copy there.
	completeFile = "complete"
	// lostFile is created in copyDir when an agent finds that changes may be lost, and removed once it has left a gap
	// in the report numbers.
	lostFile = "lost"
	// A copy's file name is copyPrefix plus the original's path, with copySeparator in place of each slash. The first
	// byte of its content is the kind of change.
	copyPrefix, copySeparator = "file+", "+"
	copyWritten, copyRemoved  = 'w', 'r'
	// minFreeInRun is how many bytes the copies leave free in /run, which grants need.
	minFreeInRun = 8 << 20
)

// TakeOver makes this the agent's AgentDir: from now on no write fails, and none waits long for the disk. It takes over
// the unsaved changes that an earlier agent left in runDir. Call it before anything else uses the state directory;
// later calls do nothing.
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
	// If lostFile could not be created, the missing completeFile tells the next agent about the loss.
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

// dropCopy removes the copy of a change. The caller holds mu.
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

// noteCopied keeps completeFile accurate. Removing it works even if /run is full, and failing to create it only causes
// a needless gap in the reports' numbers.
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

// checkRoomForCopies fails if /run is too full for more copies.
func checkRoomForCopies(dir string) error {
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
	if err := checkRoomForCopies(u.copyDir); err != nil {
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
