package storage

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/statement"
)

// The files in a broker's data directory.
const (
	idFile       = "disk"      // holds the random disk ID; created last, so it shows that setup was completed
	RaftFile     = "raft.db"   // raft's log and votes
	EventsFile   = "events.db" // the newest events, and checksums of the older ones
	EventsDir    = "events"    // compressed files of older events, and the archive snapshot; created when first needed
	SnapshotsDir = "snapshots" // made by raft's FileSnapshotStore

	// damagedFile marks the data as corrupt, and says why. While it exists, the broker refuses to start. It is created
	// when a running broker finds corruption that the checks at startup would miss.
	damagedFile = "damaged"
)

// parts lists the files that every complete data directory has.
var parts = []string{idFile, RaftFile, EventsFile, SnapshotsDir}

// openTimeout is how long to wait for a database that another process has locked. By default, bbolt would wait for
// ever.
const openTimeout = 2 * time.Second

// idKey is where raft.db carries the disk's id.
var idKey = []byte("pim-disk")

// Options are the broker's name and directory, for Bootstrap, Join and Restore.
type Options struct {
	Name statement.BrokerName
	Dir  string // 0700, owned by this process alone
	Now  func() statement.Time
	Log  io.Writer // raft's own warnings
}

// Errors about the state of a data directory. Test for them with errors.Is.
var (
	// ErrEmpty means that the directory holds no broker data.
	ErrEmpty = errors.New("not bootstrapped")
	// ErrUsed means that the directory already holds broker data.
	ErrUsed = errors.New("already bootstrapped")
	// ErrDamaged means that files in the data directory are missing, altered or truncated, or come from another disk.
	// The broker must not use such data, because it could lose acknowledged writes or vote twice in one raft term.
	ErrDamaged = errors.New("the broker's data is damaged or was replaced")
)

// existingParts returns the names of the broker's data files and subdirectories that exist in dir.
func existingParts(dir string) ([]string, error) {
	var found []string
	for _, name := range append(parts, EventsDir, damagedFile) {
		_, err := os.Lstat(filepath.Join(dir, name))
		switch {
		case err == nil:
			found = append(found, name)
		case !errors.Is(err, fs.ErrNotExist):
			return nil, err
		}
	}
	return found, nil
}

// checkUnused refuses a directory that already has any of a broker's data.
func checkUnused(dir string) error {
	found, err := existingParts(dir)
	if len(found) > 0 {
		return fmt.Errorf("%s contains %s: %w", dir, strings.Join(found, ", "), ErrUsed)
	}
	return err
}

// newID returns a random disk ID of 32 hex digits.
func newID() string {
	var raw [16]byte
	rand.Read(raw[:]) // crypto/rand.Read never fails
	return hex.EncodeToString(raw[:])
}

// writeID durably writes the disk ID file, which marks the directory as complete.
func writeID(dir, mark string) error {
	return writeFile(filepath.Join(dir, idFile), []byte(mark+"\n"))
}

// writeFile makes a new file. It is durable when it returns.
func writeFile(path string, data []byte) error {
	if err := createFile(path, 0o600, data); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(path))
}

// markDamaged writes a marker file that stops the broker from ever starting on this data again. A failure to write it
// is ignored: the broker will then run into the same damage after its next start.
func markDamaged(dir string, why error) {
	_ = writeFile(filepath.Join(dir, damagedFile), []byte(why.Error()+"\n"))
}

// ReadID returns the disk ID of a data directory. It fails if a required file is missing, or if the data was marked as
// corrupt.
func ReadID(dir string) (string, error) {
	found, err := existingParts(dir)
	if err != nil {
		return "", err
	}
	if len(found) == 0 {
		return "", fmt.Errorf("%s: %w", dir, ErrEmpty)
	}

	if why, err := os.ReadFile(filepath.Join(dir, damagedFile)); err == nil {
		return "", fmt.Errorf("%s was marked as damaged earlier: %.400q: %w", dir, strings.TrimSpace(string(why)), ErrDamaged)
	}
	if slices.ContainsFunc(parts, func(name string) bool { return !slices.Contains(found, name) }) {
		return "", fmt.Errorf("%s is incomplete and contains only %s: %w", dir, strings.Join(found, ", "), ErrDamaged)
	}

	mark, err := os.ReadFile(filepath.Join(dir, idFile))
	if err != nil {
		return "", err
	}
	return strings.TrimSuffix(string(mark), "\n"), nil
}

// OpenRaft opens raft.db, which the caller must close. The optional callback lets tests change bbolt's options.
func OpenRaft(dir string, change func(*bbolt.Options)) (*raftboltdb.BoltStore, error) {
	path := filepath.Join(dir, RaftFile)
	options := &bbolt.Options{Timeout: openTimeout}
	if change != nil {
		change(options)
	}
	var store *raftboltdb.BoltStore
	err := guarded(func() (err error) {
		store, err = raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: options})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return store, nil
}

// CheckID checks that raft.db and events.db both contain the given disk ID.
func CheckID(mark string, store *raftboltdb.BoltStore, log *EventLog) error {
	inRaft, err := store.Get(idKey)
	if err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return err
	}
	if string(inRaft) != mark {
		return fmt.Errorf("%s has a different disk ID: %w", RaftFile, ErrDamaged)
	}
	return log.checkDiskID(mark)
}
