package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"pim-ssh/broker/lib/atomicfile"
)

// A read first checks the unsaved changes in memory. Otherwise it goes to the disk, because other programs write there
// too. Only while the disk hangs does it use the cache in known.go.

// LimitReads makes reads give up on a disk that hangs. Until then they wait, because an agent that is starting has nothing
// to fall back on, and a disk may be slow during a boot.
func (s *AgentDir) LimitReads() { s.limitsReads.Store(true) }

func (s *AgentDir) readDisk[T any](read func() (T, error)) (T, error) {
	if !s.limitsReads.Load() {
		return read()
	}
	return s.reads.Wait(read)
}

// maxFile is the size limit in bytes for reading a file. A grant proof with a thousand decisions fits.
const maxFile = 8 << 20

// maxHistory is the size limit in bytes for files that contain a policy history.
const maxHistory = 1 << 30

// Read returns the content of one file; the error of a missing one is fs.ErrNotExist.
func (s *AgentDir) Read(parts ...string) ([]byte, error) {
	path := filepath.Join(parts...)
	c := s.unsaved.get(path)
	if c == nil {
		version := s.known.version()
		data, err := s.readDisk(func() ([]byte, error) { return readFile(s.Path(path)) })
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			s.known.noteRead(version, path, change{data: data, isRemoved: err != nil})
		}
		if IsShortage(err) {
			s.failedRead.Store(new(err))
		}
		if !errors.Is(err, ErrHung) {
			return data, err
		}

		c = s.known.file(path)
		if c == nil {
			s.failedRead.Store(new(err))
			return nil, &fs.PathError{Op: "open", Path: s.Path(path), Err: err}
		}
	}

	if c.isRemoved {
		return nil, &fs.PathError{Op: "open", Path: s.Path(path), Err: fs.ErrNotExist}
	}
	return c.data, nil
}

func readFile(path string) ([]byte, error) {
	info, err := os.Lstat(path)
	if err != nil {
		return nil, err
	}
	limit := int64(maxFile)
	if filepath.Base(filepath.Dir(path)) == historyDir || filepath.Base(path) == EnrolmentFile {
		limit = maxHistory
	}
	if !info.Mode().IsRegular() || info.Size() > limit {
		return nil, fmt.Errorf("%s: not a regular file of at most %d bytes", path, limit)
	}
	return os.ReadFile(path)
}

// Has reports whether a file is known to exist, whatever it contains.
func (s *AgentDir) Has(parts ...string) bool {
	path := filepath.Join(parts...)
	c := s.unsaved.get(path)
	if c == nil {
		_, err := s.readDisk(func() (fs.FileInfo, error) { return os.Lstat(s.Path(path)) })
		if !errors.Is(err, ErrHung) {
			return err == nil
		}
		c = s.known.file(path)
	}
	return c != nil && !c.isRemoved
}

// List lists the files of one directory, sorted, and removes the temporary files of interrupted writes.
func (s *AgentDir) List(dir string) ([]string, error) {
	changes := s.unsaved.below(dir + "/") // get the unsaved changes first, so that a file that Retry saves meanwhile is not missed
	names, err := s.listDisk(dir)
	if err != nil && (len(changes) == 0 || !errors.Is(err, fs.ErrNotExist)) {
		return nil, fmt.Errorf("state directory: %w", err)
	}

	names = slices.DeleteFunc(names, func(name string) bool {
		_, isChanged := changes[name]
		return isChanged
	})
	for name, c := range changes {
		if !c.isRemoved {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, nil
}

func (s *AgentDir) listDisk(dir string) (names []string, err error) {
	version := s.known.version()
	entries, err := s.readDisk(func() ([]fs.DirEntry, error) { return os.ReadDir(s.Path(dir)) })
	if errors.Is(err, ErrHung) {
		if names, isKnown := s.known.list(dir); isKnown {
			return names, nil
		}
		s.failedRead.Store(new(err))
	}

	for _, e := range entries {
		if atomicfile.IsTemporary(e.Name()) {
			// Remove a leftover temporary file. s.write first waits for any write in progress, which may still need the
			// file. The removal fails on a read-only disk, and that is harmless.
			_ = s.write(func() error { return os.Remove(s.Path(dir, e.Name())) })
		} else {
			names = append(names, e.Name())
		}
	}

	if err == nil || errors.Is(err, fs.ErrNotExist) {
		s.known.noteListed(version, dir, names)
	}
	return names, err
}
