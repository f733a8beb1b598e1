package storage

import (
	"bytes"
	"fmt"
	"path/filepath"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

// Preflight verifies the data that a broker needs to start, without changing it: all of raft.db, the newest snapshot
// and the newest events. It returns ErrDamaged for corrupt data. Its duration does not grow with the audit log, because
// old events are checked only when they are read.
//
// pim-brokerd first runs Preflight in a separate process, because a corrupt page can also send bbolt into an infinite
// loop.
func Preflight(dir string) error {
	mark, err := ReadID(dir)
	if err != nil {
		return err
	}
	if err := preflightRaft(dir, mark); err != nil {
		return err
	}
	have, err := preflightEvents(dir, mark)
	if err != nil {
		return err
	}
	return preflightSnapshots(filepath.Join(dir, SnapshotsDir), have)
}

// preflightRaft reads every value and entry of raft.db.
func preflightRaft(dir, mark string) error {
	path := filepath.Join(dir, RaftFile)
	values, err := readValues(path)
	if err == nil {
		err = checkValues(values)
	}
	if err == nil && string(values[string(idKey)]) != mark {
		err = fmt.Errorf("%s has a different disk ID: %w", path, ErrDamaged)
	}
	if err != nil {
		return err
	}

	return guarded(func() error {
		store, err := raftToRead(dir)
		if err != nil {
			return err
		}
		defer store.Close() // close even after a panic, so that the file can be reopened
		if _, err = ReadFounding(store); err == nil {
			err = CheckedLog{store}.Check()
		}
		return err
	})
}

// readValues returns all key-value pairs in raft.db: raft's term and vote, and the values that we store there
// ourselves.
func readValues(path string) (map[string][]byte, error) {
	db, err := openToRead(path)
	if err != nil {
		return nil, err
	}
	defer db.Close()

	values := map[string][]byte{}
	err = guarded(func() error {
		return db.View(func(tx *bbolt.Tx) error {
			named := tx.Bucket([]byte("conf"))
			entries := tx.Bucket([]byte("logs"))
			if named == nil || entries == nil {
				return fmt.Errorf("a bucket of the database is missing: %w", ErrDamaged)
			}
			return named.ForEach(func(name, value []byte) error {
				values[string(name)] = bytes.Clone(value)
				return nil
			})
		})
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return values, nil
}

// raftToRead opens raft.db read-only. Call readValues first, which checks that the file's headers are intact.
func raftToRead(dir string) (*raftboltdb.BoltStore, error) {
	return raftboltdb.New(raftboltdb.Options{Path: filepath.Join(dir, RaftFile),
		BoltOptions: &bbolt.Options{ReadOnly: true, Timeout: openTimeout}})
}

// preflightEvents reads the newest event, and returns how many there are.
func preflightEvents(dir, mark string) (have uint64, err error) {
	log, err := eventsToRead(dir)
	if err != nil {
		return 0, err
	}
	defer log.Close()
	return log.Len(), log.checkDiskID(mark)
}
