package hoststore

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/atomicfile"
)

// File has the saved hosts, and changesFile the lines that changed since it was written. Both are replaced atomically,
// and end with the same trailer, a hash of File. Changes with another trailer are left over, and ignored.
const (
	File        = "hosts"
	changesFile = "hosts-changes"

	trailerKey  = "~~ "
	trailerSize = int64(len(trailerKey)) + 2*sha256.Size + 1

	// File is written again when it is less than this many times as large as the changes.
	mergeRatio = 32
)

// Store is the saved hosts at the time of Open. Writers must exclude each other; readers need no lock.
type Store struct {
	dir           string
	base, changes sorted
	trailer       string
	exists        bool
	open          []*os.File
}

// Open opens the hosts in a client's directory. Without a file, the store is empty.
func Open(dir string) (*Store, error) {
	s := &Store{dir: dir}
	// The changes come first: if they are merged meanwhile, the newer File has them.
	changes, changesOf, _ := s.openFile(changesFile) // usually missing
	base, trailer, err := s.openFile(File)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err == nil && trailer == "" {
		base, err = indexInMemory(base)
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	if s.base, s.trailer, s.exists = base, trailer, true; trailer != "" && changesOf == trailer {
		s.changes = changes
	}
	return s, nil
}

func (s *Store) openFile(name string) (content sorted, trailer string, err error) {
	file, err := os.Open(filepath.Join(s.dir, name))
	if err != nil {
		return sorted{}, "", err
	}
	s.open = append(s.open, file)
	info, err := file.Stat()
	if err != nil {
		return sorted{}, "", err
	}
	end := make([]byte, trailerSize)
	if _, err := file.ReadAt(end, info.Size()-trailerSize); err != nil || !strings.HasPrefix(string(end), trailerKey) {
		return sorted{file, info.Size()}, "", nil
	}
	return sorted{file, info.Size() - trailerSize}, string(end), nil
}

// Close releases the files.
func (s *Store) Close() {
	for _, file := range s.open {
		file.Close()
	}
	s.open = nil
}

// NeedsReplace reports whether File has no index, because a release before 0.4.0 wrote it or because it was cut short.
// It can be read, but WithKeys finds nothing in it.
func (s *Store) NeedsReplace() bool { return s.exists && s.trailer == "" }

// ChangedAt returns when the hosts in a directory were last written; zero if never.
func ChangedAt(dir string) (at time.Time) {
	for _, name := range []string{File, changesFile} {
		info, err := os.Stat(filepath.Join(dir, name))
		if err != nil {
			break
		}
		if info.ModTime().After(at) {
			at = info.ModTime()
		}
	}
	return at
}

// read returns the current lines that start with a prefix.
func (s *Store) read(prefix string) (lines, error) {
	found, errBase := s.base.read(prefix)
	changed, errChanges := s.changes.read(prefix)
	if err := cmp.Or(errBase, errChanges); err != nil {
		return nil, err
	}
	return found.with(changed), nil
}

func (l lines) with(changed lines) lines {
	maps.Copy(l, changed)
	maps.DeleteFunc(l, func(_ string, values []string) bool { return len(values) == 0 })
	return l
}

// change saves the difference between two sets of lines, and closes the store.
func (s *Store) change(before, after lines) error {
	defer s.Close()
	if s.exists && maps.EqualFunc(before, after, slices.Equal) {
		return nil
	}
	changes, err := s.changes.read("")
	if err != nil {
		return err
	}
	for key := range before {
		if after[key] == nil {
			changes[key] = nil
		}
	}
	for key, values := range after {
		if !slices.Equal(before[key], values) {
			changes[key] = values
		}
	}
	if text := changes.encode(); s.trailer != "" && int64(len(text))*mergeRatio < s.base.size {
		return s.write(changesFile, append(text, s.trailer...))
	}
	all, err := s.base.read("")
	if err != nil {
		return err
	}
	return s.replace(all.with(changes))
}

func (s *Store) replace(all lines) error {
	text := all.encode()
	if err := s.write(File, fmt.Appendf(text, "%s%x\n", trailerKey, sha256.Sum256(text))); err != nil {
		return err
	}
	return atomicfile.RemoveNoSync(filepath.Join(s.dir, changesFile))
}

func (s *Store) write(name string, text []byte) error {
	s.Close() // Windows does not replace an open file
	return atomicfile.WriteNoDirSync(filepath.Join(s.dir, name), text, 0o600)
}
