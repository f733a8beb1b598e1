package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/atomicfile"
)

// Reports must reach the brokers while the state directory is full or read-only. So a change to one of their files that
// the disk refuses stays in memory, where Read and List find it, until Retry has saved it. A copy in /run lets the next
// agent continue. Files that decide access are never kept this way.

// unsaved is the changes that are not on disk.
type unsaved struct {
	// BeginReports sets these two.
	copyDir  string // in /run; "": no copies are made
	identity string // the content of the identity file that the changes belong to

	changing sync.Mutex // held during a whole change, and guards uncopied
	uncopied map[string]bool

	mu      sync.Mutex        // guards changes; never held during a write
	changes map[string]change // by path in the spool
}

// change is the new content of a file, or its removal.
type change struct {
	data      []byte
	isRemoved bool
}

const (
	// completeFile exists in copyDir while every unsaved change has a copy there.
	completeFile = "complete"
	// A copy is named copyPrefix and its path, with copySeparator for each slash. Its first byte is the kind of change.
	copyPrefix, copySeparator = "file+", "+"
	copyWritten, copyRemoved  = 'w', 'r'
	// minFreeInRun is how many bytes the copies leave free in /run, which grants need.
	minFreeInRun = 8 << 20
)

// Keep replaces a file. If the disk refuses, it keeps the content until Retry succeeds. The caller syncs the directory.
func (s *Spool) Keep(data []byte, parts ...string) {
	s.unsaved.changing.Lock()
	defer s.unsaved.changing.Unlock()
	s.apply(filepath.Join(parts...), change{data: data})
}

// Discard removes a file that Keep wrote. If the disk refuses, it hides the file until Retry succeeds.
func (s *Spool) Discard(parts ...string) {
	s.unsaved.changing.Lock()
	defer s.unsaved.changing.Unlock()
	s.apply(filepath.Join(parts...), change{isRemoved: true})
}

// Rename renames a file that Keep wrote. It fails only if the file cannot be read.
func (s *Spool) Rename(dir, from, to string) error {
	s.unsaved.changing.Lock()
	defer s.unsaved.changing.Unlock()
	from, to = filepath.Join(dir, from), filepath.Join(dir, to)
	if _, isUnsaved := s.unsaved.get(from); !isUnsaved && os.Rename(s.Path(from), s.Path(to)) == nil {
		s.unsaved.drop(to)
		s.Sync(dir)
		return nil
	}
	data, err := s.Read(from)
	if err != nil {
		return err
	}
	s.apply(to, change{data: data})
	s.apply(from, change{isRemoved: true})
	return nil
}

// Sync returns when the names of the files that Keep has written into a directory are on disk.
func (s *Spool) Sync(dir string) {
	if err := atomicfile.SyncDir(s.Path(dir)); err != nil && !s.HasUnsaved() {
		s.log.Error("cannot sync the state directory; a crash may lose reports", "error", err)
	}
}

// HasUnsaved reports whether there is anything for Retry to do.
func (s *Spool) HasUnsaved() bool {
	s.unsaved.mu.Lock()
	defer s.unsaved.mu.Unlock()
	return len(s.unsaved.changes) > 0
}

// Retry saves the changes that the disk has refused, until it refuses one again.
func (s *Spool) Retry() {
	s.unsaved.changing.Lock()
	defer s.unsaved.changing.Unlock()
	all := s.unsaved.below("")
	for _, path := range slices.Sorted(maps.Keys(all)) {
		if s.writeChange(path, all[path]) != nil || atomicfile.SyncDir(filepath.Dir(s.Path(path))) != nil {
			return
		}
		s.unsaved.drop(path)
	}
	if len(all) > 0 {
		s.log.Info("reports are saved in the state directory again")
	}
}

// apply makes a change on disk, or else in memory. The caller holds changing.
func (s *Spool) apply(path string, c change) {
	err := s.writeChange(path, c)
	if err == nil {
		s.unsaved.drop(path)
		return
	}
	if !s.HasUnsaved() {
		s.log.Error("cannot save reports in the state directory; they are still sent, but a reboot loses those that "+
			"are waiting; run pim-hostd doctor", "error", err)
	}
	s.unsaved.put(path, c)
}

func (s *Spool) writeChange(path string, c change) error {
	if c.isRemoved {
		if _, err := os.Lstat(s.Path(path)); errors.Is(err, fs.ErrNotExist) {
			return nil // a read-only disk refuses even to remove this
		}
		return atomicfile.Remove(s.Path(path))
	}
	if err := s.checkSameEnrolment(); err != nil {
		return err
	}
	s.writing.Lock()
	defer s.writing.Unlock()
	err := atomicfile.WriteNoDirSync(s.Path(path), c.data, 0o600)
	if errors.Is(err, fs.ErrNotExist) {
		if err = os.MkdirAll(filepath.Dir(s.Path(path)), 0o700); err == nil {
			err = atomicfile.WriteNoDirSync(s.Path(path), c.data, 0o600)
		}
	}
	return err
}

// checkSameEnrolment keeps an agent that still runs after pim-hostd enrol from adding its reports to the new enrolment.
func (s *Spool) checkSameEnrolment() error {
	if s.unsaved.copyDir == "" {
		return nil
	}
	identity, err := s.Read(identityFile)
	if err == nil && string(identity) != s.unsaved.identity {
		return errors.New("the state directory belongs to a new enrolment; run: systemctl restart pim-hostd")
	}
	return err
}

func (u *unsaved) get(path string) (c change, found bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	c, found = u.changes[path]
	return c, found
}

// below returns the changes whose paths have a prefix, without it.
func (u *unsaved) below(prefix string) map[string]change {
	u.mu.Lock()
	defer u.mu.Unlock()
	found := map[string]change{}
	for path, c := range u.changes {
		if name, has := strings.CutPrefix(path, prefix); has {
			found[name] = c
		}
	}
	return found
}

func (u *unsaved) set(path string, c change) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.changes == nil {
		u.changes = map[string]change{}
	}
	u.changes[path] = c
}

func (u *unsaved) put(path string, c change) {
	u.set(path, c)
	if u.copyDir == "" {
		return
	}
	err := u.writeCopy(path, c)
	if u.noteCopied(path, err == nil); err != nil {
		_ = os.Remove(u.copyOf(path)) // it is out of date, if there is one
	}
}

func (u *unsaved) drop(path string) {
	u.mu.Lock()
	_, found := u.changes[path]
	delete(u.changes, path)
	u.mu.Unlock()
	if found && u.copyDir != "" {
		u.noteCopied(path, atomicfile.RemoveNoSync(u.copyOf(path)) == nil)
	}
}

// noteCopied keeps completeFile true. Removing a file works in a full /run, and a file that cannot be created only
// costs a gap.
func (u *unsaved) noteCopied(path string, isCopied bool) {
	was := len(u.uncopied) == 0
	if delete(u.uncopied, path); !isCopied {
		u.uncopied[path] = true
	}
	if is := len(u.uncopied) == 0; is != was {
		setFlag(filepath.Join(u.copyDir, completeFile), is)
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

func (u *unsaved) writeCopy(path string, c change) error {
	var st unix.Statfs_t
	if err := unix.Statfs(u.copyDir, &st); err != nil {
		return err
	}
	if st.Blocks > 0 && st.Bavail*uint64(st.Bsize) < minFreeInRun { // a tmpfs without a limit has no blocks
		return unix.ENOSPC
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
		data, unread := os.ReadFile(filepath.Join(dir, e.Name()))
		if unread != nil || len(data) == 0 || data[0] != copyWritten && data[0] != copyRemoved || !filepath.IsLocal(path) {
			err = errors.Join(err, unread, fmt.Errorf("%s is damaged", e.Name()), os.Remove(filepath.Join(dir, e.Name())))
			continue
		}
		changes[path] = change{data: data[1:], isRemoved: data[0] == copyRemoved}
	}
	return changes, err
}
