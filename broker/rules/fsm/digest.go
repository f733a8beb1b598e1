package fsm

import (
	"bytes"
	"crypto/sha256"
	"encoding/json/v2"
	"maps"
	"slices"

	"pim-ssh/broker/statement"
)

// The hashes in this file give equal states equal digests, in whatever order they were built. Digests are in the audit
// log, so the algorithm must never change.

// Digest returns a hash of the whole state. Equal states have equal digests on every broker. The newest policy
// revision's hash covers all earlier revisions.
func (s *State) Digest() statement.Hash { return s.DigestLater()() }

// DigestLater returns a function that computes the digest of the state as it is now. Call that function after releasing
// the state's lock, so that decisions do not wait for the hashing.
func (s *State) DigestLater() func() statement.Hash {
	parts := []any{StateVersion, s.index, s.now, s.chain.Ref(), s.adopted, s.forked, s.requestSums.Later(),
		s.hostSums.Later(), s.outcomeSums.Later(), s.cluster,
		[]any{s.factorSums.Later(), s.usageSums.Later(), s.sortedReviews(), s.Renewals()}}
	addIf := func(isPresent bool, more ...any) {
		if isPresent {
			parts = append(parts, more...)
		}
	}

	removed := s.removedSums.Later()
	breakglass := s.breakglassSums.Later()
	addIf(len(s.removedHosts) > 0, removed)
	addIf(len(s.sudoRequests) > 0, s.SudoRequests())
	addIf(len(s.breakglass) > 0, []laterHash{breakglass})
	addIf(s.announced != nil, s.announced)
	addIf(len(s.blocked) > 0, s.BlockedKeys())
	addIf(len(s.proposals) > 0, slices.Clone(s.proposals))
	addIf(len(s.providers) > 0, s.providers)

	dropped := s.droppedSums.Later()
	subjects := s.blockedSubjectSums.Later()
	spendings := s.spendingSums.Later()
	addIf(len(s.droppedHosts) > 0, "dropped", dropped)
	addIf(len(s.blockedSubjects) > 0, "blocked subjects", subjects)
	addIf(s.spendings.len() > 0, "spendings", spendings)
	addIf(len(s.unblockedAt) > 0, "unblocked", maps.Clone(s.unblockedAt))
	addIf(len(s.rejections) > 0, "rejections", s.sortedRejections())

	return func() statement.Hash {
		for _, hash := range []laterHash{removed, breakglass, dropped, subjects, spendings} {
			// Call each of these functions, even if its map is empty and so was left out of the digest above. Until it
			// is called, the function keeps the map's queued changes in memory.
			hash()
		}
		return digestOf(parts)
	}
}

// laterHash is a hash that is computed when it is encoded.
type laterHash func() statement.Hash

// MarshalText computes the hash and encodes it like a statement.Hash.
func (h laterHash) MarshalText() ([]byte, error) { return h().MarshalText() }

// digestOf returns the SHA-256 hash of a value's deterministic JSON encoding.
func digestOf(value any) statement.Hash {
	whole := sha256.New()
	if err := json.MarshalWrite(whole, value, json.Deterministic(true)); err != nil {
		return statement.Hash{} // unreachable for a state built from valid events
	}
	return statement.Hash(whole.Sum(nil))
}

func ofSorted(set []statement.Hash) statement.Hash {
	whole := sha256.New()
	block := make([]byte, 0, min(len(set), 128)*sha256.Size)
	for some := range slices.Chunk(set, 128) {
		block = block[:0]
		for i := range some {
			block = append(block, some[i][:]...)
		}
		whole.Write(block)
	}
	return statement.Hash(whole.Sum(nil))
}

func compareHashes(a, b statement.Hash) int { return bytes.Compare(a[:], b[:]) }
