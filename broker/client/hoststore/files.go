package hoststore

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/rogpeppe/go-internal/lockedfile"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/atomicfile"
)

// The store has two identical copies, File and copyFile. They are written one after the other, so one copy is always
// intact, both for concurrent readers and after a crash.
//
// When a copy such as "hostdb" grows large, its lines move to a base file, "hostdb.base". From then on, "hostdb" holds
// only the later changes.
const (
	File       = "hostdb"
	copyFile   = "hostdb-copy"
	baseSuffix = ".base"
	lockFile   = "hostdb.lock" // empty until the first save, to distinguish a new store from a lost one

	versionKey = "version" // the key of the store's version, which grows with each save
	baseKey    = "base"    // the key under which a copy records which version of the base file it needs

	// Changes are merged into the base file once they take up more than mergeSize + baseFileSize/mergeRatio bytes.
	mergeSize  = 64 << 10
	mergeRatio = 64
)

// ResetHint tells the user how to recover when the store is unusable, or contradicts honest brokers.
const ResetHint = "pim-ssh host list --reset, once an auditor confirms that pim-ssh audit verify passes"

// Store is a snapshot of the saved hosts at the time of Open, plus the caller's changes.
type Store struct {
	// Err is set if some data is unreadable in both copies of the store. Lookups treat such data as missing, so callers
	// must check Err before they trust a result.
	Err error

	dir         string
	copies      []replica // the copy that was last read successfully comes first
	needsRepair bool
	unsaved     *io.SectionReader        // changes that an earlier Save could not write; they override the files
	preloaded   lines                    // after Preload: the files' lines, merged with the unsaved changes
	pending     lines                    // the caller's changes, which override everything else
	files       map[*os.File]os.FileInfo // the open files, with their metadata at the time of opening
	lock        *lockedfile.File
	lockErr     error
}

// replica is one copy of the store.
type replica struct {
	name          string
	version       string
	base, changes *io.SectionReader
	isDamaged     bool
	wantedBase    string // the version of the base file that this copy needs; set only if the copy is damaged
}

// Unsaved holds changes that Save could not write to disk. Pass it to Open or Edit to keep using those changes. They
// are discarded once another program has changed the store's files.
type Unsaved struct {
	version string
	changes *io.SectionReader
}

// Open opens the store in a client's directory for reading. unsaved may be nil.
func Open(dir string, unsaved *Unsaved) *Store {
	if unsaved == nil && isNew(dir) && hasContent(dir, legacyFile) {
		s := Edit(dir, nil)
		unsaved, _ = s.Save() // on failure, use the imported data from memory; the next writer reports the error
		s.Close()
	}
	if unsaved == nil {
		return openShared(dir)
	}
	s := &Store{dir: dir}
	s.open(unsaved)
	return s
}

// Edit is like Open, but locks the store so that the caller can Save. Other writers wait until Close.
func Edit(dir string, unsaved *Unsaved) *Store {
	s := &Store{dir: dir}
	_ = os.MkdirAll(dir, 0o700) // a failure here shows up in lockErr
	path := filepath.Join(dir, lockFile)
	s.lock, s.lockErr = lockedfile.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	atomicfile.Created(path)
	s.open(unsaved)
	return s
}

// Reset empties the store.
func Reset(dir string) error {
	s := Edit(dir, nil)
	defer s.Close()
	s.Err = nil
	s.needsRepair = true
	s.preloaded = lines{}
	return s.write(lines{})
}

func hasContent(dir, name string) bool {
	info, err := os.Stat(filepath.Join(dir, name))
	return err == nil && info.Size() > 0
}

func isNew(dir string) bool {
	return !hasContent(dir, File) && !hasContent(dir, copyFile) && !hasContent(dir, lockFile)
}

func (s *Store) open(unsaved *Unsaved) {
	s.pending = lines{}
	s.files = map[*os.File]os.FileInfo{}
	s.copies = []replica{{name: File}, {name: copyFile}}
	if !isNew(s.dir) {
		s.copies = s.openReplicas()
	}
	if s.copies[0].version < s.copies[1].version {
		slices.Reverse(s.copies)
	}
	s.needsRepair = s.copies[0].version != s.copies[1].version

	switch version := s.get(versionKey); {
	case unsaved != nil && unsaved.version == version:
		s.unsaved = unsaved.changes
	case version == "" && s.Err == nil:
		s.importLegacy()
	}
}

// openReplicas opens both copies of the store, and retries if both look damaged. Readers take no lock, so a copy can
// look damaged just because a writer is replacing its files. The retries stop when two attempts in a row give the same
// result, which means that the damage is real.
func (s *Store) openReplicas() []replica {
	var before []replica
	for {
		both := []replica{s.openReplica(File), s.openReplica(copyFile)}
		if !both[0].isDamaged || !both[1].isDamaged || slices.Equal(both, before) {
			return both
		}
		before = both
	}
}

func (s *Store) openReplica(name string) replica {
	r := replica{name: name, changes: s.openFile(name)}
	head := lines{}
	isIntact := head.readFrom(r.changes, versionKey) && head.readFrom(r.changes, baseKey)
	r.version = head[versionKey]
	if isIntact && head[baseKey] != "" {
		r.base = s.openFile(name + baseSuffix)
		isIntact = head.readFrom(r.base, versionKey) && head[versionKey] == head[baseKey]
	}
	if !isIntact {
		return replica{name: name, isDamaged: true, wantedBase: head[baseKey]}
	}
	return r
}

// openFile opens a file of the store. A file that cannot be opened reads as empty, and so as damaged.
func (s *Store) openFile(name string) *io.SectionReader {
	file, err := os.Open(filepath.Join(s.dir, name))
	if err != nil {
		return inMemory(nil)
	}
	s.files[file], _ = file.Stat() // if Stat fails, hasChanged treats the file as changed
	size, _ := file.Seek(0, io.SeekEnd)
	return io.NewSectionReader(file, 0, size)
}

func inMemory(text []byte) *io.SectionReader {
	return io.NewSectionReader(bytes.NewReader(text), 0, int64(len(text)))
}

// Close releases the files and the lock.
func (s *Store) Close() {
	s.closeFiles()
	if s.lock != nil {
		s.lock.Close()
	}
}

func (s *Store) closeFiles() {
	for file := range s.files {
		file.Close()
	}
}

func (r replica) read(prefix string) (found lines, isIntact bool) {
	found = lines{}
	return found, !r.isDamaged && found.readFrom(r.base, prefix) && found.readFrom(r.changes, prefix)
}

// read returns the stored lines whose keys start with a prefix. It ignores the caller's changes in s.pending. After
// Preload, it ignores the prefix and returns all lines.
func (s *Store) read(prefix string) lines {
	if s.preloaded != nil {
		return s.preloaded
	}
	for range s.copies {
		if found, isIntact := s.copies[0].read(prefix); isIntact {
			found.readFrom(s.unsaved, prefix)
			return found
		}
		s.needsRepair = true
		slices.Reverse(s.copies)
	}

	s.Err = broker.Refusef(broker.Invalid, ResetHint, "both copies of the hosts saved in %s are damaged or unreadable, "+
		"so this computer cannot tell which hosts were removed or replaced", s.dir)
	return lines{}
}

// Preload reads everything at once, for a caller that will look up every host. It checks both copies.
func (s *Store) Preload() {
	if _, isIntact := s.copies[1].read(""); !isIntact {
		s.needsRepair = true
	}
	s.preloaded = s.read("")
}

func (s *Store) get(key string) string {
	if value, isPending := s.pending[key]; isPending {
		return value
	}
	return s.read(key + "\t")[key]
}

// list returns the current lines that start with a prefix.
func (s *Store) list(prefix string) lines {
	found := lines{}
	if s.preloaded == nil {
		found = s.read(prefix)
	}
	for _, layer := range []lines{s.preloaded, s.pending} {
		for key, value := range layer {
			if strings.HasPrefix(key, prefix) {
				found[key] = value
			}
		}
	}
	maps.DeleteFunc(found, func(_, value string) bool { return value == "" })
	return found
}

// Save writes the caller's changes to disk, and repairs a damaged copy of the store. If writing fails, Save returns the
// changes, so that the caller can pass them to the next Open or Edit. After Save, the only method that may be called is
// Close.
func (s *Store) Save() (*Unsaved, error) {
	changes := lines{}
	changes.readFrom(s.unsaved, "")
	maps.Copy(changes, s.pending)
	if s.Err != nil || (len(changes) == 0 && !s.needsRepair) {
		return nil, s.Err
	}
	if err := s.write(changes); err != nil {
		return &Unsaved{s.copies[0].version, inMemory(changes.encode())}, err
	}
	return nil, nil
}

func (s *Store) write(changes lines) error {
	hasNoLocks := errors.Is(s.lockErr, syscall.ENOLCK) || errors.Is(s.lockErr, errors.ErrUnsupported)
	// On a file system without locks, write anyway: a rare lost update is better than never saving a removal.
	if s.lockErr != nil && !hasNoLocks {
		return s.lockErr
	}

	last, _ := strconv.ParseInt(s.copies[0].version, 10, 64)
	version := fmt.Sprintf("%019d", max(last+1, time.Now().UnixNano()))
	top := lines{}
	isIntact := top.readFrom(s.copies[0].changes, "")
	maps.Copy(top, changes)

	limit := int64(mergeSize)
	if s.copies[0].base != nil {
		limit += s.copies[0].base.Size() / mergeRatio
	}
	var base []byte
	if s.needsRepair || !isIntact || top.size() > limit {
		s.pending = changes
		all := s.list("")
		all[versionKey] = version
		base = all.encode()
		top = lines{baseKey: version}
	}
	if s.Err != nil {
		return s.Err
	}

	top[versionKey] = version
	text := top.encode()
	s.closeFiles() // Windows cannot replace an open file
	// Write s.copies[0] last. It is known to be intact, so one good copy remains if the write is interrupted.
	for _, r := range slices.Backward(s.copies) {
		path := filepath.Join(s.dir, r.name)
		write := atomicfile.WriteNoDirSync
		if base != nil {
			// Sync the directory after each write, so that the files reach the disk in order. A power cut could
			// otherwise leave both copies with the wrong base file.
			write = atomicfile.Write
			if err := write(path+baseSuffix, base, 0o600); err != nil {
				return err
			}
		}
		if err := write(path, text, 0o600); err != nil {
			return err
		}
	}

	if hasNoLocks {
		return os.WriteFile(filepath.Join(s.dir, lockFile), []byte("saved\n"), 0o600)
	}
	_, err := s.lock.WriteString("saved\n")
	return err
}
