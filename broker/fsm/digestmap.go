package fsm

import (
	"slices"
	"sync"

	"pim-ssh/broker/statement"
)

// digestMap is one hash of the sorted hashes of a map's values, for a map that can be large. A value is hashed
// when a digest is computed, not at each change.
type digestMap[K comparable] struct {
	mu      sync.Mutex      // several readers of a state may call Later; it is not held while hashing
	changed map[K]any       // since newest; nil: deleted
	newest  laterHash       // what Later returned last
	hashes  *valueHashes[K] // used only by the results of Later, each of which waits for the one before
}

// Set notes a key's new value, which nobody changes from now on. nil deletes the key.
func (s *digestMap[K]) Set(key K, value any) {
	if s.changed == nil {
		s.changed = map[K]any{}
	}
	s.changed[key] = value
	if value == nil && s.newest == nil { // a replay of the audit log asks for no digest until its end
		delete(s.changed, key)
	}
}

// Later returns the hash of the values that are set now. It may be computed while others are set.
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

// valueHashes has the hash of each value of a map.
type valueHashes[K comparable] struct {
	sums   map[K]statement.Hash
	sorted sortedHashes
}

// update applies changes, and returns the hash of all values.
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

// sortedHashes is never sorted again: changes are merged into it, in place.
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
