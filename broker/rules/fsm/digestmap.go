package fsm

import (
	"slices"
	"sync"

	"pim-ssh/broker/statement"
)

// digestMap incrementally computes a hash of a large map. It hashes each value, sorts those hashes, and hashes the
// sorted list. A changed value is only queued, and is hashed when the next digest is computed.
type digestMap[K comparable] struct {
	// Several readers of a state may call the Later method at once, so it takes this lock. The lock is not held while
	// hashing.
	mu      sync.Mutex
	changed map[K]any       // values that were set since the last call of s.Later; nil marks a deleted key
	newest  laterHash       // the function that s.Later returned most recently
	hashes  *valueHashes[K] // needs no lock: only the functions from s.Later use it, one after the other
}

// Set records a key's new value, which must not be modified afterwards. A nil value deletes the key.
func (s *digestMap[K]) Set(key K, value any) {
	if s.changed == nil {
		s.changed = map[K]any{}
	}
	s.changed[key] = value
	// A deletion is queued so that the next digest drops the key's old hash. If no digest has ever been requested, as
	// during a replay of the audit log, there are no old hashes. The deletion then need not be queued.
	if value == nil && s.newest == nil {
		delete(s.changed, key)
	}
}

// Later returns a function that hashes the values as they are now. That function may run concurrently with later calls
// of Set.
func (s *digestMap[K]) Later() laterHash {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.newest == nil {
		s.hashes = &valueHashes[K]{sums: map[K]statement.Hash{}}
		s.newest = func() statement.Hash { return ofSorted(nil) }
	}

	if len(s.changed) > 0 {
		previous := s.newest
		hashes := s.hashes
		changed := s.changed
		s.changed = nil
		s.newest = sync.OnceValue(func() statement.Hash {
			previous()
			return hashes.update(changed)
		})
	}
	return s.newest
}

// valueHashes stores a hash for each value of a map, both by key and as a sorted list.
type valueHashes[K comparable] struct {
	sums   map[K]statement.Hash
	sorted sortedHashes
}

// update rehashes the changed values, and drops the keys whose new value is nil. It returns the combined hash of the
// whole map.
func (s *valueHashes[K]) update(changed map[K]any) statement.Hash {
	var gone, added []statement.Hash
	for key, value := range changed {
		if old, had := s.sums[key]; had {
			gone = append(gone, old)
		}
		delete(s.sums, key)
		if value != nil {
			s.sums[key] = digestOf(value)
			added = append(added, s.sums[key])
		}
	}
	s.sorted = s.sorted.without(gone).with(added)
	return ofSorted(s.sorted)
}

// sortedHashes is a sorted list of hashes. Changes are merged in place, so it never needs a full sort.
type sortedHashes []statement.Hash

func (s sortedHashes) without(gone []statement.Hash) sortedHashes {
	slices.SortFunc(gone, compareHashes)
	kept := s[:0]
	rest := s
	for _, h := range gone {
		at, _ := slices.BinarySearchFunc(rest, h, compareHashes)
		kept = append(kept, rest[:at]...)
		rest = rest[at+1:]
	}
	return append(kept, rest...)
}

func (s sortedHashes) with(added []statement.Hash) sortedHashes {
	slices.SortFunc(added, compareHashes)
	end := len(s)
	s = append(s, added...)
	for i, h := range slices.Backward(added) {
		at, _ := slices.BinarySearchFunc(s[:end], h, compareHashes)
		copy(s[at+i+1:], s[at:end])
		s[at+i] = h
		end = at
	}
	return s
}
