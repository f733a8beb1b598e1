package storage

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// CheckedValues adds a checksum to raft's stored term and vote, because a broker could vote twice if either were
// corrupted. Each value is stored together with its checksum in a single write.
type CheckedValues struct {
	raft.StableStore
}

// raftValues are the keys under which the raft library stores its term and vote in raft.db.
var raftValues = []string{termKey, "LastVoteCand", "LastVoteTerm"}

const (
	termKey        = "CurrentTerm"
	checksumLength = sha256.Size
	numberLength   = 8
	// checksumOf is a key prefix in raft.db. For a value that we store there ourselves under KEY, the checksum is under
	// checksumOf+KEY.
	checksumOf = "pim-seal "
)

func checksum(key, value []byte) []byte {
	h := sha256.New()
	h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(key))))
	h.Write(key)
	h.Write(value)
	return h.Sum(nil)
}

// Set stores a value.
func (s CheckedValues) Set(key, value []byte) error {
	return s.StableStore.Set(key, append(bytes.Clone(value), checksum(key, value)...))
}

// SetUint64 stores a number.
func (s CheckedValues) SetUint64(key []byte, value uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

// Get reads a value.
func (s CheckedValues) Get(key []byte) ([]byte, error) {
	stored, err := s.StableStore.Get(key)
	if err != nil {
		return nil, err
	}
	return verified(key, stored)
}

// GetUint64 reads a number.
func (s CheckedValues) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	if len(value) != numberLength {
		return 0, fmt.Errorf("%s: a value of %d bytes is not a number: %w", key, len(value), ErrDamaged)
	}
	return binary.BigEndian.Uint64(value), nil
}

// verified checks the checksum at the end of a stored value, and returns the value without it.
func verified(key, stored []byte) ([]byte, error) {
	if cut := len(stored) - checksumLength; cut >= 0 && bytes.Equal(stored[cut:], checksum(key, stored[:cut])) {
		return stored[:cut], nil
	}
	return nil, fmt.Errorf("%s was altered: %w", key, ErrDamaged)
}

// AddChecksums stores a checksum for each value that was put in raft.db at setup, such as the disk ID, unless the value
// already has one.
func AddChecksums(store *raftboltdb.BoltStore) error {
	return addChecksums(store, idKey, foundingKey, restoreKey, joinedKey)
}

// addChecksums adds a checksum to each of this package's own values in raft.db that has none yet.
func addChecksums(store *raftboltdb.BoltStore, names ...[]byte) error {
	for _, name := range names {
		value, err := store.Get(name)
		if errors.Is(err, raftboltdb.ErrKeyNotFound) {
			continue
		}
		if err == nil {
			_, err = store.Get([]byte(checksumOf + string(name)))
		}
		if errors.Is(err, raftboltdb.ErrKeyNotFound) {
			err = store.Set([]byte(checksumOf+string(name)), checksum(name, value))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkValues compares every value in raft.db with its checksum, and refuses unknown names.
func checkValues(values map[string][]byte) error {
	for name, value := range values {
		of, isSeal := strings.CutPrefix(name, checksumOf)
		own := strings.HasPrefix(name, "pim-")
		switch sealed, has := values[checksumOf+name]; {
		case isSeal && values[of] == nil:
			return fmt.Errorf("%s: %s is missing: %w", RaftFile, of, ErrDamaged)
		case isSeal:
		case own && has && !bytes.Equal(sealed, checksum([]byte(name), value)):
			return fmt.Errorf("%s: %s was altered: %w", RaftFile, name, ErrDamaged)
		case own:
		case !slices.Contains(raftValues, name):
			return fmt.Errorf("%s: unknown key %q: %w", RaftFile, name, ErrDamaged)
		default:
			if _, err := verified([]byte(name), value); err != nil {
				return fmt.Errorf("%s: %w", RaftFile, err)
			}
		}
	}
	return nil
}
