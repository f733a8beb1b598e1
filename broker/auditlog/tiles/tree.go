package tiles

import (
	"fmt"

	"golang.org/x/mod/sumdb/tlog"

	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

// Tree is an in-memory Merkle tree. It stores only hashes, which take 64 bytes for each added leaf. The zero Tree is
// empty.
type Tree struct {
	size   uint64
	hashes []tlog.Hash // the hashes that were added since the tree's starting point, in tlog's storage order

	from   Edge
	older  logtree.Source      // reads the tiles of the existing log that this tree continues; may be nil
	proven map[int64]tlog.Hash // cache of the hashes that were read from that existing log and verified
}

// TreeAfter returns a tree that continues an existing log, whose end is described by from. If the tree needs older
// tiles than from contains, it reads them from the given source and verifies them. The source may be nil.
func TreeAfter(from Edge, older logtree.Source) *Tree {
	return &Tree{size: from.Size, from: from, older: older, proven: map[int64]tlog.Hash{}}
}

// Add appends a leaf. It cannot fail, because it needs only hashes that are in memory. For a tree from TreeAfter, that
// is true only if the Edge given there passes Edge.Check.
func (t *Tree) Add(leaf []byte) { _ = t.addHash(tlog.RecordHash(leaf)) }

func (t *Tree) addHash(leaf tlog.Hash) error {
	hashes, err := tlog.StoredHashesForRecordHash(int64(t.size), leaf, t)
	if err != nil {
		return err
	}
	t.hashes = append(t.hashes, hashes...)
	t.size++
	return nil
}

// hashIndexes returns the positions at which package tlog stores n consecutive hashes of one tree level; see
// tlog.StoredHashIndex.
func hashIndexes(level int, first uint64, n int) []int64 {
	indexes := make([]int64, n)
	for i := range indexes {
		indexes[i] = tlog.StoredHashIndex(level, int64(first)+int64(i))
	}
	return indexes
}

// ReadHashes implements tlog.HashReader. The indexes are storage positions, as computed by tlog.StoredHashIndex.
func (t *Tree) ReadHashes(indexes []int64) ([]tlog.Hash, error) {
	first := tlog.StoredHashCount(int64(t.from.Size))
	if err := t.prove(indexes, first); err != nil {
		return nil, err
	}

	all := make([]tlog.Hash, len(indexes))
	for i, index := range indexes {
		switch {
		case index < 0 || index >= first+int64(len(t.hashes)):
			return nil, fmt.Errorf("hash %d is not in the tree", index)
		case index < first:
			all[i] = t.proven[index]
		default:
			all[i] = t.hashes[index-first]
		}
	}
	return all, nil
}

// prove loads those of the requested hashes that belong to the existing log that this tree continues. It verifies them
// against that log's root, and caches them in t.proven.
func (t *Tree) prove(indexes []int64, first int64) error {
	var wanted []int64
	for _, index := range indexes {
		if _, known := t.proven[index]; index >= 0 && index < first && !known {
			wanted = append(wanted, index)
		}
	}
	if len(wanted) == 0 {
		return nil
	}

	hashes, err := logtree.ProvenHashes(t.from.LogHead, t.from.Over(t.older)).ReadHashes(wanted)
	for i, hash := range hashes {
		t.proven[wanted[i]] = hash
	}
	return err
}

// Size returns how many leaves there are.
func (t *Tree) Size() uint64 { return t.size }

// Covers reports whether the tree's data reaches back far enough to compute the tree head at the given size.
func (t *Tree) Covers(size uint64) bool { return size >= t.from.Size || t.older != nil }

// Head returns the tree head at the given size. It returns false if the tree is smaller than that, or if the hashes
// cannot be read.
func (t *Tree) Head(size uint64) (statement.LogHead, bool) {
	root, err := tlog.TreeHash(int64(min(size, t.size)), t)
	return statement.LogHead{Size: size, Root: statement.Hash(root)}, err == nil && size <= t.size
}

// leafHash returns the hash of one leaf that was added.
func (t *Tree) leafHash(index uint64) tlog.Hash {
	return t.hashes[tlog.StoredHashIndex(0, int64(index))-tlog.StoredHashCount(int64(t.from.Size))]
}
