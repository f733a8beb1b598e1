package storage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"pim-ssh/broker/lib/atomicfile"
)

// The agent must work while the state directory is full, read-only or hung. So each change is first made in memory, where
// Read and List find it, and copied to /run for the next agent. The caller then waits a moment for the disk. A change that
// the disk refuses, or does not take in time, stays in memory until Retry has saved it.

// unsaved holds the changes that are not on disk yet.
type unsaved struct {
	// TakeOver sets the next four fields.
	copyDir      string // the directory in /run for copies of the changes; empty disables copying
	identity     string // the content of the identity key file at startup, for detecting a new enrolment
	isFirstAgent bool   // this is the first agent since a boot or a clean stop
	mayBeLost    bool   // an earlier agent may have made changes that survive neither on disk nor in /run

	mu       sync.Mutex         // mu guards the fields below and the copies in /run. It is never held while waiting for the disk.
	changes  map[string]*change // by path in the state directory
	uncopied map[string]bool
	refusal  error     // why the disk last refused a change; nil once all are saved
	busyPath string    // the file that is being written now
	busyFrom time.Time // when the current write began; zero if there is none
}

// change is the new content of a file, or its removal.
type change struct {
	data          []byte
	isRemoved     bool
	mayUseReserve bool // on a full disk, the write may use the space that is reserved for revocations
}

// removesAccess reports whether a state file restricts access, as the marker of a revoked grant does. Losing such a
// file could bring access back, so it is saved first and may use the reserved disk space.
func removesAccess(path string) bool {
	first, _, _ := strings.Cut(path, "/")
	return slices.Contains([]string{TombstoneDir, forkDir, NewestPolicyFile, EpochFile, RemovalFile, ForgottenFile}, first)
}

// Keep writes a file. If the disk fails, the content stays in memory until Retry can save it. Keep does not fsync the
// file's directory, so the caller must call Sync.
func (s *AgentDir) Keep(data []byte, parts ...string) {
	s.keepUnsynced(filepath.Join(parts...), change{data: data})
}

// Discard removes a file. If the disk refuses, it hides the file until Retry succeeds.
func (s *AgentDir) Discard(parts ...string) { s.keep(filepath.Join(parts...), change{isRemoved: true}) }

func (s *AgentDir) keep(path string, c change) {
	s.stage(path, c)
	_ = s.writes.Do(func() error { return s.save(path, true) }) // errors are reported through Failure
}

func (s *AgentDir) keepUnsynced(path string, c change) {
	s.stage(path, c)
	_ = s.writes.Do(func() error { return s.save(path, false) }) // errors are reported through Failure
}

// Rename renames a file. It fails only if the file cannot be read.
func (s *AgentDir) Rename(dir, from, to string) error {
	from = filepath.Join(dir, from)
	to = filepath.Join(dir, to)
	// If the rename fails, we fall back to writing a new file and deleting the old one. Read the content for that
	// first. A rename that timed out may still complete later, and the old file could then no longer be read.
	data, err := s.Read(from)
	if err == nil && s.move(from, to) != nil {
		s.keep(to, change{data: data})
		s.Discard(from)
	}
	return err
}

var errUnsaved = errors.New("the file is not on disk yet")

// move renames a file on disk, unless either name has an unsaved change.
func (s *AgentDir) move(from, to string) error {
	return s.write(func() error {
		s.unsaved.setBusy(to)
		if !s.IsSaved(from) || !s.IsSaved(to) {
			return errUnsaved
		}
		if err := os.Rename(s.Path(from), s.Path(to)); err != nil {
			return err
		}
		s.known.noteMoved(from, to)
		return atomicfile.SyncDir(filepath.Dir(s.Path(from)))
	})
}

// Sync calls fsync on a directory, so that the files that Keep wrote there survive a power cut.
func (s *AgentDir) Sync(dir string) {
	err := s.write(func() error { return atomicfile.SyncDir(s.Path(dir)) })
	if err != nil && !errors.Is(err, ErrHung) && !s.HasUnsaved() {
		s.log.Error("cannot sync the state directory; a crash may lose reports", "error", err)
	}
}

// write runs change while holding the lock for disk writes. If that takes too long, it returns ErrHung, and change
// continues in the background.
func (s *AgentDir) write(change func() error) error {
	return s.writes.Do(func() error {
		defer s.lockDisk("")()
		return change()
	})
}

// lockDisk locks s.writing, and marks the disk as busy until unlock is called.
func (s *AgentDir) lockDisk(path string) (unlock func()) {
	s.writing.Lock()
	s.unsaved.setBusy(path)
	return func() {
		s.unsaved.mu.Lock()
		s.unsaved.busyPath = ""
		s.unsaved.busyFrom = time.Time{}
		s.unsaved.mu.Unlock()
		s.writing.Unlock()
	}
}

// IsSaved reports whether the disk has the newest change of a file.
func (s *AgentDir) IsSaved(parts ...string) bool {
	return s.unsaved.get(filepath.Join(parts...)) == nil
}

// stage records a change as not yet saved to disk. It stores the change in memory, and backs it up to /run.
func (s *AgentDir) stage(path string, c change) {
	u := &s.unsaved
	u.mu.Lock()
	defer u.mu.Unlock()
	// If a file is both created and removed while the disk hangs, forget it completely. It never reached the disk, so
	// there is nothing to delete there. Without this, every report sent during the hang would leave a pending removal
	// in memory.
	if c.isRemoved && s.writes.isOverdue() && u.changes[path] != nil && u.busyPath != path && s.known.isAbsent(path) {
		delete(u.changes, path)
		u.dropCopy(path)
		return
	}

	if u.changes == nil {
		u.changes = map[string]*change{}
	}
	u.changes[path] = &c
	u.putCopy(path, c)
}

// save writes the newest change of a file to the disk, however long that takes.
func (s *AgentDir) save(path string, syncsDir bool) error {
	defer s.lockDisk(path)()
	u := &s.unsaved
	c := u.get(path)
	if c == nil {
		return nil
	}

	var err error
	switch {
	case c.isRemoved:
		err = s.removeFile(path, syncsDir)
	case c.mayUseReserve || removesAccess(path):
		err = s.withReserve(func() error { return s.writeFile(path, c.data, syncsDir) })
	default:
		err = s.writeFile(path, c.data, syncsDir)
	}
	if errors.Is(err, errUnsaved) {
		// This tombstone cannot be deleted until another change is on disk (see isTombstoneNeeded). Leave it pending
		// and return no error, so that the reported error is the one from that other change.
		return nil
	}

	u.mu.Lock()
	defer u.mu.Unlock()
	if err != nil {
		if u.refusal == nil {
			s.log.Error("cannot write to the state directory; grants, revocations and reports still work, but a reboot "+
				"loses what is not saved; run pim-hostd doctor", "error", err)
		}
		u.refusal = err
		s.needsReserve.Store(true)
		return err
	}

	s.known.noteSaved(path, *c)
	if u.changes[path] == c {
		delete(u.changes, path)
		u.dropCopy(path)
	}
	if len(u.changes) == 0 && u.refusal != nil {
		u.refusal = nil
		s.log.Info("the state directory can be written again")
	}
	return nil
}

func (s *AgentDir) removeFile(path string, syncsDir bool) error {
	_, err := os.Lstat(s.Path(path))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil // checked first, because a read-only disk refuses even to remove a missing file
	case s.isTombstoneNeeded(path):
		return errUnsaved
	case syncsDir:
		return atomicfile.Remove(s.Path(path))
	}
	return atomicfile.RemoveNoSync(s.Path(path))
}

func (s *AgentDir) writeFile(path string, data []byte, syncsDir bool) error {
	if err := s.checkSameEnrolment(); err != nil {
		return err
	}

	dir := filepath.Dir(s.Path(path))
	err := atomicfile.WriteNoDirSync(s.Path(path), data, 0o600)
	if errors.Is(err, fs.ErrNotExist) {
		if err = os.MkdirAll(dir, 0o700); err == nil {
			err = atomicfile.WriteNoDirSync(s.Path(path), data, 0o600)
		}
	}
	if err == nil && syncsDir {
		err = atomicfile.SyncDir(dir)
	}
	return err
}

// ErrNewEnrolment means that the host was enrolled again while this agent was running. AgentDir.Failure returns it.
var ErrNewEnrolment = errors.New("the state directory belongs to a new enrolment, which the running agent does not use")

// checkSameEnrolment returns ErrNewEnrolment if the host's identity on disk has changed since the agent started. This
// keeps the old agent from writing into the new enrolment's state.
func (s *AgentDir) checkSameEnrolment() error {
	if s.unsaved.copyDir == "" {
		return nil
	}
	identity, err := readFile(s.Path(identityFile))
	if err == nil && string(identity) != s.unsaved.identity {
		return ErrNewEnrolment
	}
	return err
}

func (u *unsaved) setBusy(path string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.busyPath = path
	u.busyFrom = time.Now()
}

// get returns the unsaved change of a file, or nil.
func (u *unsaved) get(path string) *change {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.changes[path]
}

// below returns the changes whose paths start with prefix, keyed by the rest of the path.
func (u *unsaved) below(prefix string) map[string]change {
	u.mu.Lock()
	defer u.mu.Unlock()
	found := map[string]change{}
	for path, c := range u.changes {
		if name, has := strings.CutPrefix(path, prefix); has {
			found[name] = *c
		}
	}
	return found
}
