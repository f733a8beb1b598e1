package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// TestDiskFullErrorsAreDistinguishedFromOtherDiskErrors tells a full disk from one that failed.
func TestDiskFullErrorsAreDistinguishedFromOtherDiskErrors(t *testing.T) {
	for name, try := range map[string]struct {
		err  error
		full bool
	}{
		"a write without room": {&fs.PathError{Op: "write", Err: syscall.ENOSPC}, true},
		"a write over the quota": {fmt.Errorf("log: %w", &fs.PathError{Op: "write", Err: syscall.EDQUOT}),
			true},
		"a file that cannot be made longer": {
			errors.New("file resize error: truncate raft.db: no space left on device"), true},
		"a file that would grow over the quota": {
			errors.New("file resize error: truncate raft.db: disk quota exceeded"), true},
		"an I/O error while a file grows": {
			errors.New("file resize error: truncate raft.db: input/output error"), false},
		"a file that grows on a read-only disk": {
			errors.New("file resize error: truncate raft.db: read-only file system"), false},
		"a sync without room":        {syscall.ENOSPC, false},
		"a file's sync without room": {&fs.PathError{Op: "sync", Err: syscall.ENOSPC}, false},
		"a failed sync":              {syscall.EIO, false},
		"a failed write":             {&fs.PathError{Op: "write", Err: syscall.EIO}, false},
		"a disk made read-only":      {&fs.PathError{Op: "write", Err: syscall.EROFS}, false},
		"no error":                   {nil, false},
	} {
		if IsFull(try.err) != try.full {
			t.Errorf("%s: %t", name, !try.full)
		}
	}
}

// fullLog is a raft log store whose writes fail with ENOSPC while *full is true.
type fullLog struct {
	raft.LogStore
	full *bool
}

func (l fullLog) StoreLogs(entries []*raft.Log) error {
	if *l.full {
		return &fs.PathError{Op: "write", Path: RaftFile, Err: syscall.ENOSPC}
	}
	return l.LogStore.StoreLogs(entries)
}

// TestBrokerStopsIfDiskFillsWhileReplacingConflictingRaftEntries takes away what another leader contradicts, and has no
// room for what that one sent. Raft believes then that it still has what it took away.
func TestBrokerStopsIfDiskFillsWhileReplacingConflictingRaftEntries(t *testing.T) {
	entries := func(term, first, last uint64) (all []*raft.Log) {
		for index := first; index <= last; index++ {
			all = append(all, &raft.Log{Index: index, Term: term, Data: []byte("x")})
		}
		return all
	}
	for name, c := range map[string]struct {
		first, last uint64 // what is forgotten
		again       bool   // and something is written before the disk is full
		stops       bool
	}{
		"what comes last is contradicted":   {4, 6, false, true},
		"all of it is":                      {1, 6, false, true},
		"it has gone on since":              {4, 6, true, false},
		"the oldest are in a snapshot":      {1, 3, false, false},
		"nothing is forgotten, and no room": {0, 0, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			store, err := raftboltdb.NewBoltStore(filepath.Join(t.TempDir(), "log.db"))
			if err != nil {
				t.Fatal(err)
			}
			defer store.Close()
			diskFull := false
			stopped := error(nil)
			dir := t.TempDir()
			log := NewFailStopLog(fullLog{CheckedLog{store}, &diskFull},
				&FailStop{Dir: dir, Fail: func(err error) { stopped = err }})
			err = log.StoreLogs(entries(1, 1, 6))
			if c.last > 0 {
				err = errors.Join(err, log.DeleteRange(c.first, c.last))
			}
			if c.again {
				err = errors.Join(err, log.StoreLogs(entries(2, c.first, c.first)))
			}
			if err != nil {
				t.Fatal(err)
			}
			diskFull = true
			if err := log.StoreLogs(entries(2, 7, 7)); !IsFull(err) {
				t.Errorf("written: %v", err)
			}
			if errors.Is(stopped, errLogCut) != c.stops {
				t.Errorf("it stops for %v", stopped)
			}
			if _, err := os.Stat(filepath.Join(dir, damagedFile)); err == nil {
				t.Error("a good disk is condemned")
			}
			diskFull = false
			if err := log.StoreLogs(entries(2, c.first+6, c.first+6)); (err != nil) != c.stops {
				t.Errorf("with room again: %v", err)
			}
		})
	}
}
