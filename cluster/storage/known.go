package storage

import (
	"errors"
	"fmt"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"pim-ssh/broker/statement"
)

// KnownDisks stores in raft.db the disk ID that each other broker had when this one first connected to it.
type KnownDisks struct {
	Store *raftboltdb.BoltStore
	Disk  *FailStop // stops the broker if a write to raft.db fails
}

// Find returns a broker's stored disk ID, or "" if there has been no contact yet.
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

// Add stores another broker's disk ID. It is called on the first connection with that broker.
func (k KnownDisks) Add(name statement.BrokerName, disk statement.Disk) error {
	return k.Disk.Do(RaftFile, func() error {
		return errors.Join(k.Store.Set(knownKey(name), []byte(disk)), addChecksums(k.Store, knownKey(name)))
	})
}

func knownKey(name statement.BrokerName) []byte { return append([]byte("pim-disk-of "), name...) }
