package fsm

import (
	"bytes"
	"crypto/sha256"
	"slices"
	"sync"

	"pim-ssh/broker/statement"

	"github.com/go-json-experiment/json"
)

// These hashes give equal states equal digests, in whatever order they were built. They are in the record, so they
// never change.

// digestOf returns the hash of a value's only valid encoding.
func digestOf(value any) statement.Hash {
	data, err := json.Marshal(value, json.Deterministic(true))
	if err != nil {
		return statement.Hash{} // no event that parses leads here
	}
	return statement.HashOf(data)
}

// digestOfSet returns one hash of a set of hashes, which it sorts.
func digestOfSet(set []statement.Hash) statement.Hash {
	slices.SortFunc(set, compareHashes)
	return ofSorted(set)
}

func ofSorted(set []statement.Hash) statement.Hash {
	whole, block := sha256.New(), make([]byte, 0, min(len(set), 128)*sha256.Size)
	for some := range slices.Chunk(set, 128) {
		block = block[:0]
		for i := range some {
			block = append(block, some[i][:]...)
		}
		whole.Write(block)
	}
	return statement.Hash(whole.Sum(nil))
}

// digestMap is OfSet of the hashes of a map's values, for a map that is large and changes often. A value is hashed when
// a digest is asked for, not at each change, and the sorted list is merged, not sorted again.
type digestMap[K comparable] struct {
	mu      sync.Mutex // several readers of a state may ask for its digest
	changed map[K]any  // nil: deleted
	sums    map[K]statement.Hash
	sorted  []statement.Hash
	hash    statement.Hash
}

// Set notes a key's new value, which nobody changes from now on. nil deletes the key.
func (s *digestMap[K]) Set(key K, value any) {
	if s.changed == nil {
		s.changed = map[K]any{}
	}
	s.changed[key] = value
	if _, hashed := s.sums[key]; value == nil && !hashed {
		delete(s.changed, key)
	}
}

func compareHashes(a, b statement.Hash) int { return bytes.Compare(a[:], b[:]) }

// Hash returns the hash of all values.
func (s *digestMap[K]) Hash() statement.Hash {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sums == nil {
		s.sums = map[K]statement.Hash{}
	} else if len(s.changed) == 0 {
		return s.hash
	}
	var gone, added []statement.Hash
	for key, value := range s.changed {
		if old, had := s.sums[key]; had {
			gone = append(gone, old)
		}
		if delete(s.sums, key); value != nil {
			s.sums[key] = digestOf(value)
			added = append(added, s.sums[key])
		}
	}
	s.changed = nil
	s.remove(gone)
	s.insert(added)
	s.hash = ofSorted(s.sorted)
	return s.hash
}

func (s *digestMap[K]) remove(gone []statement.Hash) {
	slices.SortFunc(gone, compareHashes)
	kept, rest := s.sorted[:0], s.sorted
	for _, h := range gone {
		at, _ := slices.BinarySearchFunc(rest, h, compareHashes)
		kept, rest = append(kept, rest[:at]...), rest[at+1:]
	}
	s.sorted = append(kept, rest...)
}

func (s *digestMap[K]) insert(added []statement.Hash) {
	slices.SortFunc(added, compareHashes)
	end := len(s.sorted)
	s.sorted = append(s.sorted, added...)
	for i, h := range slices.Backward(added) {
		at, _ := slices.BinarySearchFunc(s.sorted[:end], h, compareHashes)
		copy(s.sorted[at+i+1:], s.sorted[at:end])
		s.sorted[at+i], end = h, at
	}
}
