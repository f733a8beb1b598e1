package tiles

import (
	"crypto/sha256"
	"math/rand/v2"
	"testing"

	"pim-ssh/broker/statement"
)

// simpleHead computes the Merkle tree root exactly as RFC 6962 §2.1 defines it. It shares no code with the package.
func simpleHead(leaves [][]byte) statement.Hash {
	switch n := len(leaves); n {
	case 0:
		return sha256.Sum256(nil)
	case 1:
		return sha256.Sum256(append([]byte{0}, leaves[0]...))
	default:
		k := 1
		for k*2 < n {
			k *= 2
		}
		left := simpleHead(leaves[:k])
		right := simpleHead(leaves[k:])
		return sha256.Sum256(append(append([]byte{1}, left[:]...), right[:]...))
	}
}

// TestTreeHeadsMatchNaiveMerkleImplementation grows records in steps of different sizes and compares their heads with
// simpleHead.
func TestTreeHeadsMatchNaiveMerkleImplementation(t *testing.T) {
	leaves := testLeaves(700)
	tree := &Tree{}
	for i, leaf := range leaves {
		tree.Add(leaf)
		if i%37 == 0 || i == len(leaves)-1 {
			if head, ok := tree.Head(uint64(i + 1)); !ok || head.Root != simpleHead(leaves[:i+1]) {
				t.Fatalf("tree of %d: %v", i+1, head)
			}
		}
	}
	for _, step := range []int{1, 3, 100, 256, 257, 700} {
		if step < 100 {
			leaves = leaves[:300]
		} else {
			leaves = testLeaves(700)
		}
		r := newMemoryLog(t)
		for len(leaves) > int(r.head.Size) {
			r.grow(leaves[:min(len(leaves), int(r.head.Size)+step)])
			if want := simpleHead(leaves[:r.head.Size]); r.head.Root != want {
				t.Fatalf("in steps of %d: head of %d is %s, want %s", step, r.head.Size, r.head.Root, want)
			}
		}
		read, err := ReadAfter(Edge{}, r.source(), r.head, func(index uint64, leaf []byte) {
			if string(leaf) != string(leaves[index]) {
				t.Errorf("entry %d was read as something else", index)
			}
		})
		if err != nil || read.Size() != uint64(len(leaves)) {
			t.Errorf("in steps of %d: read %d: %v", step, read.Size(), err)
		}
	}
}

// TestEmptyMerkleTreeHasARootHashOnlyForSizeZero checks that an empty tree has a head of size 0 and no other.
func TestEmptyMerkleTreeHasARootHashOnlyForSizeZero(t *testing.T) {
	head, ok := (&Tree{}).Head(0)
	if !ok || head.Root != simpleHead(nil) {
		t.Errorf("%v %v", head, ok)
	}
	if _, ok := (&Tree{}).Head(1); ok {
		t.Error("a head beyond the end")
	}
}

// testLeaves returns n different leaves, a few of them long.
func testLeaves(n int) [][]byte {
	random := rand.New(rand.NewPCG(1, 2))
	leaves := make([][]byte, n)
	for i := range leaves {
		length := 1 + random.IntN(60)
		if i%97 == 5 {
			length = 70_000 // too long for the two-byte length in C2SP's bundles
		}
		leaves[i] = make([]byte, length)
		for at := range leaves[i] {
			leaves[i][at] = byte(random.Uint32())
		}
	}
	return leaves
}
