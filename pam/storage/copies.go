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

// Each change that is not on disk yet has a copy in /run, so that it survives a restart of the agent.
//
// A reboot loses those copies, and the next agent must find out. A disk that has turned read-only cannot be told at
// that point, so the agent creates reportingFile in advance, when it starts. It removes the file when it stops with
// everything saved. An agent that finds the file, but no complete set of copies, knows that reports may have been lost.

const (
	// reportingFile exists on disk from the agent's start until it stops with everything saved. packaging/lab removes
	// it from copies of running machines.
	reportingFile = "reporting"
	copyDirPrefix = "reports-" // the prefix of the directory of copies in /run; a hash of the host's identity follows
	// completeFile exists in copyDir while every unsaved change has a copy there.
	completeFile = "complete"
	// lostFile, in copyDir, means that changes may have been lost and that the brokers cannot see this yet. The agent
	// removes it once it has skipped some report numbers to show the loss.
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
	// If changes may be lost but lostFile could not be created, remove completeFile instead. Its absence also tells the
	// next agent about the loss.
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

// noteCopied records whether a path's copy in /run is up to date. It removes completeFile if any copy is not, and
// creates it again once all are.
//
// Errors can be ignored. Removing works even if /run is full. If creating fails, the next agent merely signals a loss
// of reports that did not happen.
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
