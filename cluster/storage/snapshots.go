package storage

import (
	"bytes"
	"encoding/binary"
	"encoding/json/v2"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// The files in a snapshot's directory. Raft writes the first two, but has a checksum only for the state.
const (
	snapshotMeta  = "meta.json"
	snapshotState = "state.bin"
	snapshotSum   = "meta.sha256" // our checksum of meta.json
)

// unfinishedSuffix is the suffix of a snapshot's directory while raft is writing it. Raft does not delete such a
// directory after a crash, or after most failed writes. We delete it ourselves, because otherwise a full disk would
// stay full.
const unfinishedSuffix = ".tmp"

// keptSnapshots is how many snapshots a disk holds.
const keptSnapshots = 2

// snapshotInfo is the content of a snapshot's meta.json.
type snapshotInfo struct {
	raft.SnapshotMeta
	CRC []byte
}

// preflightSnapshots verifies the metadata of every raft snapshot, and the contents of the newest one. That snapshot
// must not cover more events than the event log has.
//
// We check this before raft starts. If raft could not read the newest snapshot, it would fall back to an older one, and
// then panic because the log entries in between are gone.
func preflightSnapshots(dir string, events uint64) error {
	names, err := snapshotNames(dir)
	if err != nil || len(names) == 0 {
		return err
	}

	var newest snapshotInfo
	for _, name := range names {
		if newest, err = readSnapshotInfo(filepath.Join(dir, name)); err != nil {
			return fmt.Errorf("snapshot %s: %w: %w", name, ErrDamaged, err)
		}
	}

	data, err := os.ReadFile(filepath.Join(dir, newest.ID, snapshotState))
	sum := crc64.Checksum(data, crc64.MakeTable(crc64.ECMA))
	if err == nil && (int64(len(data)) != newest.Size ||
		!bytes.Equal(newest.CRC, binary.BigEndian.AppendUint64(nil, sum))) {
		err = errors.New("the state was altered")
	}

	var state *fsm.State
	if err == nil {
		state, err = fsm.DecodeOwnState(data)
	}
	if err == nil && state.Index() > events {
		err = fmt.Errorf("it has %d events, but %s has only %d", state.Index(), EventsFile, events)
	}
	if err != nil {
		return fmt.Errorf("snapshot %s: %w: %w", newest.ID, ErrDamaged, err)
	}
	return nil
}

// SnapshotSize returns the size in bytes of the newest snapshot in a broker's data directory. It returns 0 if there is
// none or it cannot be found, and leaves it to Preflight to report damage.
func SnapshotSize(dir string) int64 {
	names, _ := snapshotNames(filepath.Join(dir, SnapshotsDir))
	if len(names) == 0 {
		return 0
	}
	info, err := os.Stat(filepath.Join(dir, SnapshotsDir, names[len(names)-1], snapshotState))
	if err != nil {
		return 0
	}
	return info.Size()
}

// snapshotNames returns the names of the complete raft snapshots in dir, oldest first. A name has the form
// TERM-INDEX-MILLISECONDS.
func snapshotNames(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, entry := range entries {
		if parseSnapshotName(entry.Name()) != nil && filepath.Ext(entry.Name()) != unfinishedSuffix {
			names = append(names, entry.Name())
		}
	}
	slices.SortFunc(names, compareSnapshots)
	return names, nil
}

// parseSnapshotName returns the term, index and milliseconds in a snapshot's name; nil for any other name.
func parseSnapshotName(name string) []uint64 {
	at := make([]uint64, 3)
	if _, err := fmt.Sscanf(name, "%d-%d-%d", &at[0], &at[1], &at[2]); err != nil {
		return nil
	}
	return at
}

// compareSnapshots orders snapshots by name, the newest last.
func compareSnapshots(a, b string) int {
	return slices.Compare(parseSnapshotName(a), parseSnapshotName(b))
}

// readSnapshotInfo reads a snapshot's meta.json, and checks it against its checksum and the directory's name.
func readSnapshotInfo(dir string) (snapshotInfo, error) {
	data, err := os.ReadFile(filepath.Join(dir, snapshotMeta))
	if err != nil {
		return snapshotInfo{}, err
	}

	sum, err := os.ReadFile(filepath.Join(dir, snapshotSum))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return snapshotInfo{}, err
	}
	if err == nil && string(sum) != sumText(data) {
		return snapshotInfo{}, fmt.Errorf("%s was altered", snapshotMeta)
	}

	var k snapshotInfo
	if err := json.Unmarshal(data, &k); err != nil {
		return snapshotInfo{}, err
	}
	if !strings.HasPrefix(k.ID, fmt.Sprintf("%d-%d-", k.Term, k.Index)) || k.ID != filepath.Base(dir) {
		return snapshotInfo{}, fmt.Errorf("%s belongs to another snapshot", snapshotMeta)
	}
	return k, nil
}

func sumText(data []byte) string { return statement.HashOf(data).String() + "\n" }

// CheckedSnapshots is raft's snapshot store, with an added checksum for each snapshot's meta.json.
type CheckedSnapshots struct {
	*raft.FileSnapshotStore
	dir  string
	disk *FailStop
	// creating is a lock that lets only one Create call run at a time. It is a channel rather than a mutex, because
	// Create sleeps while holding it, and testing/synctest's clock does not advance while a goroutine waits for a
	// mutex.
	creating chan struct{}
}

// OpenSnapshots opens raft's snapshots in a broker's directory.
func OpenSnapshots(dir string, disk *FailStop, log io.Writer) (CheckedSnapshots, error) {
	files, err := raft.NewFileSnapshotStore(dir, keptSnapshots, log)
	s := CheckedSnapshots{files, filepath.Join(dir, SnapshotsDir), disk, make(chan struct{}, 1)}
	if err != nil {
		return s, fmt.Errorf("snapshots: %w", err)
	}
	names, err := snapshotNames(s.dir)
	for _, name := range names { // write any checksum file that is missing after a crash
		err = errors.Join(err, s.writeSum(name))
	}
	return s, errors.Join(err, s.removeUnfinishedExcept(nil))
}

// unfinished returns the ids of the snapshots that are being written, or were abandoned.
func (s CheckedSnapshots) unfinished() ([]string, error) {
	entries, err := os.ReadDir(s.dir)
	var ids []string
	for _, entry := range entries {
		if id, is := strings.CutSuffix(entry.Name(), unfinishedSuffix); is {
			ids = append(ids, id)
		}
	}
	return ids, err
}

func (s CheckedSnapshots) removeUnfinished(id string) error {
	return os.RemoveAll(filepath.Join(s.dir, id+unfinishedSuffix))
}

func (s CheckedSnapshots) removeUnfinishedExcept(keep []string) error {
	ids, err := s.unfinished()
	for _, id := range ids {
		if !slices.Contains(keep, id) {
			err = errors.Join(err, s.removeUnfinished(id))
		}
	}
	return err
}

// writeSum writes the checksum of a snapshot's meta.json, unless that checksum exists.
func (s CheckedSnapshots) writeSum(id string) error {
	path := filepath.Join(s.dir, id, snapshotSum)
	if _, err := os.Lstat(path); err == nil {
		return nil
	}
	data, err := os.ReadFile(filepath.Join(s.dir, id, snapshotMeta))
	if err != nil {
		return err
	}
	return writeFile(path, []byte(sumText(data)))
}

// Create begins a new snapshot. Calls run one at a time and at least a millisecond apart, because raft names the
// directory after the term, index and current millisecond. Otherwise a local snapshot and one from the leader could get
// the same name.
func (s CheckedSnapshots) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration,
	membersIndex uint64,
	transport raft.Transport) (raft.SnapshotSink, error) {
	s.creating <- struct{}{}
	defer func() { <-s.creating }()
	time.Sleep(time.Millisecond)
	others, err := s.unfinished()
	if err != nil {
		return nil, err
	}
	sink, err := s.FileSnapshotStore.Create(version, index, term, members, membersIndex, transport)
	if err != nil {
		return nil, errors.Join(err, s.removeUnfinishedExcept(others))
	}
	return checkedSink{sink, s}, nil
}

// checkedSink is a snapshot being written.
type checkedSink struct {
	raft.SnapshotSink
	store CheckedSnapshots
}

// Write appends data to the snapshot's file. A disk failure stops the broker.
func (s checkedSink) Write(data []byte) (n int, err error) {
	err = s.store.disk.Do(SnapshotsDir, func() error {
		n, err = s.SnapshotSink.Write(data)
		return err
	})
	return n, err
}

// Close completes the snapshot.
func (s checkedSink) Close() error {
	return s.store.disk.Do(SnapshotsDir, func() error {
		if err := s.finish(s.SnapshotSink.Close); err != nil {
			return errors.Join(err, s.store.removeUnfinished(s.ID()))
		}
		err := s.store.writeSum(s.ID())
		if errors.Is(err, fs.ErrNotExist) && s.store.replacedByNewer(s.ID()) {
			return nil
		}
		return err
	})
}

// Cancel removes the snapshot.
func (s checkedSink) Cancel() error {
	return errors.Join(s.finish(s.SnapshotSink.Cancel), s.store.removeUnfinished(s.ID()))
}

// finish calls raft's Close or Cancel for the snapshot. If that fails, finish frees the snapshot's disk space by
// truncating its file, unless raft has already moved the snapshot into place.
//
// Deleting the file would not free the space, because raft leaves the file open until Go's garbage collector closes it.
func (s checkedSink) finish(closeOrCancel func() error) error {
	dir := filepath.Join(s.store.dir, s.ID())
	state, err := os.OpenFile(filepath.Join(dir+unfinishedSuffix, snapshotState), os.O_WRONLY, 0)
	if err != nil { // usually the snapshot was already closed or cancelled
		return closeOrCancel()
	}
	defer state.Close()
	err = closeOrCancel()
	if _, errStat := os.Lstat(dir); err != nil && errors.Is(errStat, fs.ErrNotExist) {
		return errors.Join(err, state.Truncate(0))
	}
	return err
}

// replacedByNewer reports whether raft has deleted this snapshot because enough newer ones were completed while it was
// written.
func (s CheckedSnapshots) replacedByNewer(id string) bool {
	names, err := snapshotNames(s.dir)
	return err == nil && len(names) >= keptSnapshots &&
		slices.IndexFunc(names, func(name string) bool { return compareSnapshots(name, id) <= 0 }) < 0
}
