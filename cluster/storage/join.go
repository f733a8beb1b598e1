package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/statement"
)

// joinedKey is the raft.db key under which Join stores the disk ID. That ID is part of the broker's raft server ID.
var joinedKey = []byte("pim-joined")

// ErrHeld means that a running broker uses the directory.
var ErrHeld = errors.New("a running broker has locked this file")

// Join creates the data directory for a broker that will join an existing cluster, and returns the disk ID that an
// operator needs to add it. chain can be any version of the deployment's signed policy that lists the broker. Join
// contacts no other broker. It returns ErrUsed if the directory has any broker data. An interrupted join leaves a
// directory on which the broker refuses to start.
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

// Joined returns the disk ID of a directory that Join created, or ErrUsed if the directory was bootstrapped instead.
// The broker must not be running.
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

// JoinedDisk returns the disk ID if Join created the disk. It returns "" for a bootstrapped or restored disk, whose
// broker raft identifies by name alone.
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

// Quarantine moves a broker's databases, events and snapshots into a new directory below aside, and returns that
// directory. It deletes nothing, and leaves the keys and the published audit log in place. It returns ErrHeld if a
// broker is running on the data, and ErrEmpty if there is none.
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
	for _, name := range found { // the ID file moves first, so that no broker starts on a partly moved disk
		if err := os.Rename(filepath.Join(dir, name), filepath.Join(to, name)); err != nil {
			return "", err
		}
	}
	return to, errors.Join(atomicfile.SyncDir(to), atomicfile.SyncDir(aside), atomicfile.SyncDir(dir))
}

// makeNewDir creates a new directory and returns its path. If the name is taken, it tries name.2, name.3 and so on.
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
