package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/statement"
)

// joinedKey is where raft.db of a broker that joined keeps the disk's id, which is part of the broker's id in raft.
var joinedKey = []byte("pim-joined")

// ErrHeld means that a running broker uses the directory.
var ErrHeld = errors.New("a running broker has locked this file")

// Join makes the disk of a broker that is to join an existing cluster, and returns the id with which an operator adds
// it. The chain is any of the deployment's that lists the broker. Join connects to no other broker. A directory that
// holds anything of a broker's disk is ErrUsed. An interrupted join leaves a directory that no start accepts.
func Join(config Options, chain []statement.Proof) (statement.Disk, error) {
	begin, err := newFounding(chain)
	if err != nil {
		return "", err
	}
	if err := begin.checkTarget(config); err != nil {
		return "", err
	}
	if err := format(config, begin, raft.Configuration{}); err != nil {
		return "", fmt.Errorf("%s: %w", config.Dir, err)
	}
	return Joined(config.Dir)
}

// Joined returns the id of the disk that Join made in a directory, while no broker runs on it. A disk that was
// bootstrapped is ErrUsed.
func Joined(dir string) (statement.Disk, error) {
	mark, err := ReadID(dir)
	if err != nil {
		return "", err
	}
	store, err := OpenRaft(dir, nil)
	if err != nil {
		return "", err
	}
	defer store.Close()
	disk, err := JoinedDisk(store, mark)
	if err == nil && disk == "" {
		err = fmt.Errorf("%s: %w", dir, ErrUsed)
	}
	return disk, err
}

// JoinedDisk returns the id of a disk that Join made. One that was bootstrapped or restored has none: raft knows its
// broker by the name alone.
func JoinedDisk(store *raftboltdb.BoltStore, mark string) (statement.Disk, error) {
	joined, err := store.Get(joinedKey)
	switch {
	case errors.Is(err, raftboltdb.ErrKeyNotFound):
		return "", nil
	case err != nil:
		return "", err
	case string(joined) != mark:
		return "", fmt.Errorf("%s joined the cluster with a different disk ID: %w", RaftFile, ErrDamaged)
	}
	return statement.Disk(mark), nil
}

// Quarantine moves every part of a broker's disk into a new directory below aside, and returns that directory. It
// deletes nothing. Keys and the record stay where they are. A disk that a running broker holds is ErrHeld; where there
// is none, it is ErrEmpty.
func Quarantine(dir, aside string, now statement.Time) (string, error) {
	found, err := existingParts(dir)
	if err != nil {
		return "", err
	}
	if len(found) == 0 {
		return "", fmt.Errorf("%s: %w", dir, ErrEmpty)
	}
	if err := checkNotHeld(filepath.Join(dir, RaftFile)); err != nil {
		return "", err
	}
	to, err := makeNewDir(filepath.Join(aside, fmt.Sprint(now)))
	if err != nil {
		return "", err
	}
	for _, name := range found { // the mark first: what is left is no disk
		if err := os.Rename(filepath.Join(dir, name), filepath.Join(to, name)); err != nil {
			return "", err
		}
	}
	return to, errors.Join(atomicfile.SyncDir(to), atomicfile.SyncDir(aside), atomicfile.SyncDir(dir))
}

// makeNewDir makes a directory of this name, or of this name and a number if it exists.
func makeNewDir(name string) (string, error) {
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return "", err
	}
	for dir, n := name, 2; ; dir, n = fmt.Sprintf("%s.%d", name, n), n+1 {
		if err := os.Mkdir(dir, 0o700); !errors.Is(err, os.ErrExist) {
			return dir, err
		}
	}
}

// checkNotHeld refuses a database that another process has open. It reads nothing of the file, which may be damaged.
func checkNotHeld(path string) error {
	file, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return fmt.Errorf("%s: %w", path, ErrHeld)
	}
	return nil
}
