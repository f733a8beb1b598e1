package policy

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"pim-ssh/broker/statement"
)

// This file turns chains into lists of revisions for other programs, and back. A revision in such a list is either
// whole or packed: a packed one has a delta instead of its payload.

// Proof returns the signed bytes of a revision, which the chain must have.
func (c Chain) Proof(revision uint64) statement.Proof { return c.links[revision-1].proof() }

// Proofs returns the signed bytes of every revision in order. They are enough to rebuild the chain elsewhere. For a
// long history they take much memory: see Proof and Export.
func (c Chain) Proofs() []statement.Proof {
	proofs := make([]statement.Proof, len(c.links))
	for i, l := range c.links {
		proofs[i] = l.proof()
	}
	return proofs
}

// Packed returns the revisions after the given revision number in their compact ("packed") form, in which a delta
// replaces the full payload. Unpack expands them again.
func (c Chain) Packed(after uint64) (proofs []statement.Proof) {
	start := min(after, uint64(len(c.links)))
	for _, l := range c.links[start:] {
		proofs = append(proofs, l.packed)
	}
	return proofs
}

// Size returns the total size in bytes of all revisions' unpacked payloads.
func (c Chain) Size() (size int64) {
	for _, l := range c.links {
		size += int64(l.size)
	}
	return size
}

// Memory returns about how many bytes the chain itself takes.
func (c Chain) Memory() (size int) {
	for _, l := range c.links {
		size += len(l.packed.Payload) + len(l.changed)
		for _, signature := range l.packed.Signatures {
			size += len(signature)
		}
	}
	return size
}

// IsLong reports whether the policy history is too large for the file formats of release 0.4.0, which store every
// revision in full. A host token with such a history would exceed the 8 MiB that 0.4.0 can read. Shorter histories are
// still written in those formats.
func (c Chain) IsLong() bool { return c.Size() > 6<<20 }

// Export returns all revisions for writing to a file. If the history is long (see IsLong), all but the newest are
// packed as deltas.
func (c Chain) Export() []statement.Proof {
	if !c.IsLong() {
		return c.Proofs()
	}
	newest := c.Ref().Revision
	return append(c.Until(newest-1).Packed(0), c.Proof(newest))
}

// Unpack expands a packed revision to its full payload, without verifying it. It returns ErrKnown if the chain already
// has the revision.
func (c Chain) Unpack(p statement.Proof) (statement.Proof, error) {
	revision, steps := cutDelta(p.Payload)
	newest := c.Ref().Revision
	switch {
	case revision == 0 && c.RevisionOf(p.Hash()) != 0:
		return p, ErrKnown
	case revision == 0:
		return p, nil
	case revision > newest+1:
		return p, fmt.Errorf("policy revision %d: revision %d must come first: %w", revision, newest+1, ErrGap)
	case revision <= newest && bytes.Equal(p.Payload, c.links[revision-1].packed.Payload):
		return p, ErrKnown
	}

	base := c.Proof(baseOf(revision))
	var err error
	p.Payload, err = applyDelta(nil, base.Payload, steps)
	return p, err
}

// Whole returns the full form of one of the chain's revisions, given its packed form, which holds only a delta. If p is
// not packed, or is newer than the chain, Whole returns p unchanged.
func (c Chain) Whole(p statement.Proof) statement.Proof {
	if revision, _ := cutDelta(p.Payload); revision != 0 && revision <= c.Ref().Revision {
		return c.Proof(revision)
	}
	return p
}

// Step is the method that Chain.Extend calls to add each revision, after expanding any delta. It is Chain.Advance,
// Chain.CatchUp or Chain.Adopt.
type Step func(Chain, statement.Proof) (Chain, error)

// Extend verifies and adds the revisions that the chain does not have yet. If a revision is invalid, Extend returns the
// error together with the chain up to the last valid revision.
//
// If c is empty, the first revision starts a new chain, and may belong to any deployment (see Genesis).
func (c Chain) Extend(proofs []statement.Proof, step Step) (Chain, error) {
	for _, p := range proofs {
		next, err := c.extendBy(p, step)
		if errors.Is(err, ErrKnown) {
			continue
		}
		if err != nil {
			return c, err
		}
		c = next
		verified.Store(new(c.links))
	}
	return c, nil
}

func (c Chain) extendBy(p statement.Proof, step Step) (Chain, error) {
	p, err := c.Unpack(p)
	switch {
	case err != nil:
		return Chain{}, err
	case len(c.links) == 0:
		return Genesis(p)
	}
	return step(c, p)
}

// verified caches the policy history that this process last extended or loaded. The cache speeds up Verify, and never
// changes its result.
var verified atomic.Pointer[[]*link]

// Verify verifies a complete policy history and returns its chain. It does not enforce the waiting period of a delayed
// revision, so the caller must know that every revision has already taken effect.
//
// Leading revisions that this process has already verified, with the same bytes and signatures, are not verified again.
func Verify(proofs []statement.Proof) (Chain, error) {
	if len(proofs) == 0 {
		return Chain{}, errors.New("it does not contain a policy")
	}

	known := *cmp.Or(verified.Load(), new([]*link))
	same := 0
	for same < min(len(known), len(proofs)) && known[same].matches(proofs[same]) {
		same++
	}

	prefix := Chain{links: known[:same]}
	c, err := prefix.Extend(proofs[same:], Chain.Adopt)
	switch {
	case err != nil:
		return Chain{}, fmt.Errorf("line %d: %w", len(c.links)+1, err)
	case len(c.links) < len(proofs):
		return Chain{}, fmt.Errorf("a line is repeated: %w", ErrKnown)
	}
	c.newest = c.Current()
	return c, nil
}

// matches reports whether p has the same content and signatures as the revision l. The content of p may be either the
// full payload or the packed delta.
func (l *link) matches(p statement.Proof) bool {
	isSamePayload := bytes.Equal(p.Payload, l.packed.Payload) || p.Hash() == l.hash
	return isSamePayload && slices.EqualFunc(p.Signatures, l.packed.Signatures, bytes.Equal)
}
