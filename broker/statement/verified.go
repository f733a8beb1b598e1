package statement

import (
	"slices"
	"sync"
	"sync/atomic"
)

// verifiedProofs caches the results of Open and OpenAs. It saves work because brokers verify a request again for each
// approval or denial. A cache hit requires the same payload and the same signatures, so the cache never changes a
// result.
type verifiedProofs struct {
	mu sync.Mutex // guards the fields below
	// Two generations of the cache, keyed by payload hash. When the newer map is full, it replaces the older one.
	newer, older map[Hash]verifiedProof
	batches      []rememberedBatch // recent large report batches, oldest first
	size         int               // the capacity requested by GrowCache
}

// rememberedBatch is a cache entry for a large, decoded batch of host reports. It is kept only briefly, because a
// broker needs a batch several times in quick succession, and then never again.
type rememberedBatch struct {
	hash Hash
	body Body
}

type verifiedProof struct {
	signatures Hash
	body       Body // nil if the body is not cached and must be decoded again
	signers    []Signer
}

const (
	generationSize = 4096    // proofs in each of the two maps
	maxRemembered  = 2 << 10 // largest payload, in bytes, whose decoded body is cached
	maxBatches     = 128     // how many report batches are cached even though they exceed maxRemembered
	grownBatches   = 512     // the same, after GrowCache
)

var (
	verified      verifiedProofs
	verifications atomic.Uint64
)

// Verifications returns how many signatures this process has verified.
func Verifications() uint64 { return verifications.Load() }

// GrowCache makes the cache hold at least the given number of verified proofs, and more report batches.
func GrowCache(proofs int) {
	verified.mu.Lock()
	defer verified.mu.Unlock()
	verified.size = max(verified.size, proofs)
}

func hashOfSignatures(p Proof) Hash {
	all := make([]byte, 0, 2*len(Hash{})) // stays on the stack
	for _, signature := range p.Signatures {
		one := HashOf(signature)
		all = append(all, one[:]...)
	}
	return HashOf(all)
}

func (v *verifiedProofs) get(p Proof) (Opened, bool) {
	hash := p.Hash()
	v.mu.Lock()
	known, found := v.newer[hash]
	if !found {
		known, found = v.older[hash]
	}
	if found && known.body == nil {
		if i := slices.IndexFunc(v.batches, func(b rememberedBatch) bool { return b.hash == hash }); i >= 0 {
			known.body = v.batches[i].body
		}
	}
	v.mu.Unlock()

	if !found || known.signatures != hashOfSignatures(p) {
		return Opened{}, false
	}
	return Opened{Hash: hash, Body: copyOf(known.body), Signers: slices.Clone(known.signers)}, true
}

func (v *verifiedProofs) put(o Opened, p Proof) {
	if o.Body.Header().Kind == KindRead { // do not cache a signed API read, which is used only once
		return
	}

	known := verifiedProof{signatures: hashOfSignatures(p), signers: slices.Clone(o.Signers)}
	var batch Body
	if len(p.Payload) <= maxRemembered {
		known.body = copyOf(o.Body)
	} else if b, ok := o.Body.(batcher); ok && b.isBatch() {
		batch = copyOf(o.Body)
	}

	v.mu.Lock()
	defer v.mu.Unlock()
	if batch != nil {
		limit := maxBatches
		if v.size > 0 {
			limit = grownBatches
		}
		excess := max(0, len(v.batches)+1-limit)
		v.batches = slices.Delete(v.batches, 0, excess)
		v.batches = append(v.batches, rememberedBatch{o.Hash, batch})
	}
	if v.newer == nil || len(v.newer) >= max(generationSize, v.size) {
		v.older = v.newer
		v.newer = map[Hash]verifiedProof{}
	}
	v.newer[o.Hash] = known
}

// cloner is implemented by the message types that are common enough for their decoded form to be cached.
type cloner interface {
	// clone returns a body that shares no memory with this one, or nil if it must not be cached.
	clone() Body
}

// A batcher is a body that may be a batch of reports.
type batcher interface{ isBatch() bool }

func copyOf(b Body) Body {
	if b, ok := b.(cloner); ok {
		return b.clone()
	}
	return nil
}

// Remembered returns the cached body of a recently verified proof, or nil. Callers use it to avoid decoding the payload
// again.
func Remembered(p Proof) Body {
	known, _ := verified.get(p)
	return known.Body
}
