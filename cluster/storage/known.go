package storage

import (
	"errors"
	"fmt"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"pim-ssh/broker/statement"
)

// KnownDisks are the disks that other brokers had at the first contact. They stand in raft.db.
type KnownDisks struct {
	Store *raftboltdb.BoltStore
	Disk  *FailStop // that the store is on
}

// Find returns the disk that a broker had at the first contact; "" before that.
func (k KnownDisks) Find(name statement.BrokerName) (statement.Disk, error) {
	disk, err := k.Store.Get(knownKey(name))
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("%s: cannot read the disk ID of %s: %w", RaftFile, name, err)
	}
	return statement.Disk(disk), nil
}

// Add stores the disk of a broker at the first contact.
func (k KnownDisks) Add(name statement.BrokerName, disk statement.Disk) error {
	return k.Disk.Do(RaftFile, func() error {
		return errors.Join(k.Store.Set(knownKey(name), []byte(disk)), addChecksums(k.Store, knownKey(name)))
	})
}

func knownKey(name statement.BrokerName) []byte { return append([]byte("pim-disk-of "), name...) }
