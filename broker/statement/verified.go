package statement

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// verifiedProofs remembers the results of Open. The rules open a request again with each decision of its dossier. A hit
// needs the same payload and the same signatures, so Open stays a pure function.
type verifiedProofs struct {
	mu           sync.Mutex
	newer, older map[Hash]verifiedProof
}

type verifiedProof struct {
	signatures Hash
	body       Body // nil: it is decoded again
	signers    []Signer
}

const (
	generationSize = 4096    // proofs
	maxRemembered  = 2 << 10 // bytes of a payload whose body is kept
)

var (
	verified      verifiedProofs
	verifications atomic.Uint64
)

// Verifications returns how many signatures this process has verified.
func Verifications() uint64 { return verifications.Load() }

func hashOfSignatures(p Proof) Hash {
	var all []byte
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
	v.mu.Unlock()
	if !found || known.signatures != hashOfSignatures(p) {
		return Opened{}, false
	}
	return Opened{Hash: hash, Body: copyOf(known.body), Signers: slices.Clone(known.signers)}, true
}

func (v *verifiedProofs) put(o Opened, p Proof) {
	if o.Body.Header().Kind == KindRead { // it comes once
		return
	}
	known := verifiedProof{signatures: hashOfSignatures(p), signers: slices.Clone(o.Signers)}
	if len(p.Payload) <= maxRemembered {
		known.body = copyOf(o.Body)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.newer == nil || len(v.newer) >= generationSize {
		v.newer, v.older = map[Hash]verifiedProof{}, v.newer
	}
	v.newer[o.Hash] = known
}

// copyOf returns a body that shares no memory with b, or nil for a kind that is rare.
func copyOf(b Body) Body {
	switch b := b.(type) {
	case Request:
		b.Hosts, b.Keys, b.Labels = slices.Clone(b.Hosts), slices.Clone(b.Keys), maps.Clone(b.Labels)
		return b
	case Decision:
		b.Hosts = slices.Clone(b.Hosts)
		return b
	case Report:
		if b.Items == nil && b.HostKeys == nil && b.Asked == nil {
			return b
		}
	case Certificate, End, Session:
		return b
	}
	return nil
}

// Remembered returns the body of a proof that Open has verified lately, or nil. It saves decoding it again.
func Remembered(p Proof) Body {
	known, _ := verified.get(p)
	return known.Body
}
