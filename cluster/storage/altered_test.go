package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/protocol/logtree"
)

// flipSeed seeds the random choice of which bytes to corrupt.
const flipSeed = 4

// flipCount returns how many bytes a test corrupts, one at a time: 60, or 1000 in a soak run.
func flipCount() int {
	if !soak.On {
		return 60
	}
	return 1000
}

// isUnprotected reports whether a file offset is in the fields of a bbolt page header that hold the element count and the
// number of overflow pages. The tests skip these bytes: no checksum covers them, and bbolt takes minutes to process a page
// that claims millions of overflow pages.
func isUnprotected(at int64) bool {
	in := at % int64(os.Getpagesize())
	return in >= 10 && in < pageHead
}

// usedPart returns how many bytes at the start of a bbolt file are in use.
func usedPart(t *testing.T, path string) int64 {
	t.Helper()
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	used, err := usedBytes(file)
	if err != nil {
		t.Fatal(err)
	}
	return int64(used)
}

// eachFlip repeatedly corrupts one random byte in the used part of a bbolt file, and calls try with its offset and a
// description. Each round starts from the original file, which is restored at the end.
func eachFlip(t *testing.T, path string, try func(at int64, what string)) {
	t.Helper()
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	used := usedPart(t, path)
	page := int64(os.Getpagesize())
	draw := rand.New(rand.NewPCG(flipSeed, uint64(len(whole))))
	for range flipCount() {
		at := draw.Int64N(used)
		with := byte(1 + draw.IntN(255))
		if isUnprotected(at) {
			continue
		}
		harmed := bytes.Clone(whole)
		harmed[at] ^= with
		replace(t, path, harmed)
		try(at, fmt.Sprintf("seed %d, byte %d of %s (page %d + %d) altered by %#x", flipSeed, at, filepath.Base(path),
			at/page, at%page, with))
	}
	replace(t, path, whole)
}

// replace deletes a file and creates a new one with the given data. It does not overwrite in place, because bbolt may
// still have the old file open after a panic.
func replace(t *testing.T, path string, data []byte) {
	t.Helper()
	if err := errors.Join(os.Remove(path), os.WriteFile(path, data, 0o600)); err != nil {
		t.Fatal(err)
	}
}

// raftContent returns, as text, every value and log entry that raft can read from raft.db.
func raftContent(t *testing.T, path string) string {
	t.Helper()
	store, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{ReadOnly: true}})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	var text bytes.Buffer
	for _, name := range append(raftValues, string(idKey), string(foundingKey)) {
		value, err := CheckedValues{store}.Get([]byte(name))
		fmt.Fprintf(&text, "%s %q %v\n", name, value, err)
	}
	first, _ := store.FirstIndex()
	last, _ := store.LastIndex()
	for index := first; index <= last; index++ {
		var entry raft.Log
		err := CheckedLog{store}.GetLog(index, &entry)
		fmt.Fprintf(&text, "%d %d %s %q %v\n", entry.Index, entry.Term, entry.Type, entry.Data, err)
	}
	return text.String()
}

// TestEachAlteredByteOfRaftDBIsNoticedOrHarmless alters a thousand bytes. What Preflight does not refuse must have no
// effect: raft reads the same. After more writes the broker has the same, or says that the disk is damaged.
func TestEachAlteredByteOfRaftDBIsNoticedOrHarmless(t *testing.T) {
	dir := newUsedDisk(t)
	noticed := 0
	later := 0
	path := filepath.Join(dir, RaftFile)
	want := raftContent(t, path)
	eachFlip(t, path, func(_ int64, what string) {
		err := Preflight(dir)
		if errors.Is(err, ErrDamaged) {
			noticed++
			return
		}
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		if raftContent(t, path) != want {
			t.Fatalf("%s: unnoticed, and raft reads something else", what)
		}
		if err := writeAndCheck(dir); errors.Is(err, ErrDamaged) {
			later++
		} else if err != nil {
			t.Fatalf("%s: unnoticed, and after a write: %v", what, err)
		}
	})
	t.Logf("%d altered bytes of raft.db, seed %d: %d noticed at the start, %d after a write, the others without effect",
		flipCount(), flipSeed, noticed, later)
	if noticed == 0 {
		t.Error("nothing was noticed: these bytes prove nothing")
	}
}

// writeAndCheck writes to raft.db as a running raft would, and then checks the whole raft log again.
func writeAndCheck(dir string) error {
	store, err := OpenRaft(dir, nil)
	if err != nil {
		return err
	}
	return errors.Join(guarded(func() error {
		first, _ := store.FirstIndex()
		last, _ := store.LastIndex()
		err := errors.Join(CheckedValues{store}.SetUint64([]byte("CurrentTerm"), 99), store.DeleteRange(first, first+3))
		for i := range uint64(3) {
			err = errors.Join(err, CheckedLog{store}.StoreLog(&raft.Log{Index: last + 1 + i, Term: 99,
				Data: bytes.Repeat([]byte("x"), 3000)}))
		}
		return errors.Join(err, CheckedLog{store}.Check())
	}), store.Close())
}

// TestEachAlteredByteOfEventsDBIsNoticedOrHarmless does the same to the event log, most of which is read long after the
// start: every event that is handed out is the one that was written.
func TestEachAlteredByteOfEventsDBIsNoticedOrHarmless(t *testing.T) {
	dir := newUsedDisk(t)
	noticed := 0
	later := 0
	want := allEvents(t, dir)
	path := filepath.Join(dir, EventsFile)
	mark, err := ReadID(dir)
	if err != nil {
		t.Fatal(err)
	}
	eachFlip(t, path, func(_ int64, what string) {
		if _, err := preflightEvents(dir, mark); errors.Is(err, ErrDamaged) {
			// the part of Preflight that reads this file
			noticed++
			return
		} else if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		if err := readsOrRefuses(dir, want); errors.Is(err, ErrDamaged) {
			later++
			if err := os.Remove(filepath.Join(dir, damagedFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				t.Fatal(err)
			}
		} else if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	})
	t.Logf("%d altered bytes of events.db, seed %d: %d noticed at the start, %d when the event was read, the others "+
		"without effect", flipCount(), flipSeed, noticed, later)
	if noticed+later == 0 {
		t.Error("nothing was noticed: these bytes prove nothing")
	}
}

// TestEveryAlteredByteOfCompactedAuditLogIsDetected alters a bundle's file and the carryover's, where every byte
// counts, and what events.db keeps of them.
func TestEveryAlteredByteOfCompactedAuditLogIsDetected(t *testing.T) {
	l := newTestLog(t, 3*logtree.Width+60)
	l.compact()
	l.growTo(len(l.leaves))
	c := l.archiveSnapshotOf(logtree.Width)
	l.must(l.Drop(c))
	l.compact()
	l.must(errors.Join(l.rewrite(), l.Close())) // few pages are unused
	readAll := func() error {
		log, err := eventsToRead(l.dir)
		if err != nil {
			return err
		}
		defer log.Close()
		read, err := log.checked(c.Size(), len(l.leaves))
		if err == nil && !slices.EqualFunc(read, l.leaves[c.Size():], bytes.Equal) {
			return errors.New("other events are read")
		}
		for _, kept := range c.Kept() {
			if err == nil {
				read, err = log.readKept(kept.Index)
			}
			if err == nil && !bytes.Equal(read[0], kept.Leaf) {
				return errors.New("another kept event is read")
			}
		}
		if err == nil {
			_, err = log.readArchiveSnapshot()
		}
		return err
	}
	l.must(readAll())
	draw := rand.New(rand.NewPCG(flipSeed, 0))
	for _, path := range []string{l.bundlePath(1), l.archived.path(l.dir)} {
		whole, err := os.ReadFile(path)
		l.must(err)
		for i := range flipCount() {
			at := []int{draw.IntN(len(whole)), i / 3, len(whole) - 1 - i/3}[i%3]
			harmed := bytes.Clone(whole)
			harmed[at] ^= byte(1 + draw.IntN(255))
			if i%10 == 9 {
				harmed = whole[:at]
			}
			replace(t, path, harmed)
			if err := readAll(); !errors.Is(err, ErrDamaged) {
				t.Fatalf("byte %d of %s: %v", at, path, err)
			}
		}
		replace(t, path, whole)
	}
	eachFlip(t, filepath.Join(l.dir, EventsFile), func(_ int64, what string) {
		if err := readAll(); err != nil && !errors.Is(err, ErrDamaged) {
			t.Fatalf("%s: %v", what, err)
		}
	})
}

// readsOrRefuses appends an event to the log, and then checks that every event either reads back correctly or is reported
// as damaged. It returns ErrDamaged if any was, and another error if an event read back wrong.
func readsOrRefuses(dir string, want [][]byte) error {
	log, err := OpenEvents(dir)
	if err != nil {
		return err
	}
	defer log.Close()
	all := append(want, bytes.Repeat([]byte("y"), 5000))
	if err := log.Append(uint64(len(want)), all[len(want):]); err != nil {
		return err
	}
	var refused error
	for i := 0; i < len(all); {
		read, err := log.Read(uint64(i), 16)
		if errors.Is(err, ErrDamaged) { // one of the 16 is damaged, so try this one alone
			read, err = log.Read(uint64(i), 1)
		}
		if errors.Is(err, ErrDamaged) {
			refused = err
			read = all[i : i+1]
			err = nil
		}
		if err != nil || len(read) == 0 || !slices.EqualFunc(read, all[i:i+len(read)], bytes.Equal) {
			return fmt.Errorf("event %d of %d reads as %.80q, %v", i, len(all), read, err)
		}
		i += len(read)
	}
	return refused
}

// TestEveryAlteredByteOfSnapshotsAndDiskIDIsDetected alters every byte of what raft wrote about its snapshots and of the
// disk's id, and a thousand of the newest state.
func TestEveryAlteredByteOfSnapshotsAndDiskIDIsDetected(t *testing.T) {
	dir := newUsedDisk(t)
	names, err := snapshotNames(filepath.Join(dir, SnapshotsDir))
	if err != nil || len(names) != keptSnapshots {
		t.Fatalf("%v, %v", names, err)
	}
	all := []string{filepath.Join(dir, idFile),
		filepath.Join(filepath.Join(dir, SnapshotsDir), names[1], snapshotState)}
	for _, name := range names {
		all = append(all, filepath.Join(filepath.Join(dir, SnapshotsDir), name, snapshotMeta),
			filepath.Join(filepath.Join(dir, SnapshotsDir), name, snapshotSum))
	}
	draw := rand.New(rand.NewPCG(flipSeed, 0))
	for _, path := range all {
		whole, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for range min(len(whole), flipCount()) {
			at := draw.IntN(len(whole))
			harmed := bytes.Clone(whole)
			harmed[at] ^= byte(1 + draw.IntN(255))
			if err := os.WriteFile(path, harmed, 0o600); err != nil {
				t.Fatal(err)
			}
			err := preflightSnapshots(filepath.Join(dir, SnapshotsDir), 1<<40)
			if path == filepath.Join(dir, idFile) {
				err = Preflight(dir)
			}
			if !errors.Is(err, ErrDamaged) {
				t.Fatalf("seed %d, byte %d of %s: %v", flipSeed, at, path, err)
			}
		}
		if err := os.WriteFile(path, whole, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// TestTruncatedDatabaseIsDetectedWhereverItIsCut cuts each database short at each of its pages.
func TestTruncatedDatabaseIsDetectedWhereverItIsCut(t *testing.T) {
	dir := newUsedDisk(t)
	for _, name := range []string{RaftFile, EventsFile} {
		path := filepath.Join(dir, name)
		whole, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		used := usedPart(t, path)
		page := int64(os.Getpagesize())
		for length := int64(0); length < int64(len(whole)); length += page {
			if err := os.Truncate(path, length); err != nil {
				t.Fatal(err)
			}
			if err := Preflight(dir); errors.Is(err, ErrDamaged) != (length < used) {
				t.Errorf("%s cut at page %d of %d: %v", name, length/page, used/page, err)
			}
			replace(t, path, whole)
		}
		t.Logf("%s: cut at each of %d pages", name, used/page)
	}
}

func allEvents(t *testing.T, dir string) [][]byte {
	t.Helper()
	log, err := OpenEvents(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	all, err := log.Read(0, int(log.Len()))
	if err != nil {
		t.Fatal(err)
	}
	return all
}
