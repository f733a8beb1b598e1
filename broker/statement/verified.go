package statement

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"
)

// verifiedProofs remembers the results of Open. The rules open a request again with each decision of its dossier. A hit
// needs the same payload and the same signature, so Open stays a pure function.
type verifiedProofs struct {
	mu           sync.Mutex
	newer, older map[Hash]verifiedProof
}

type verifiedProof struct {
	signature []byte
	body      Body
	signer    Signer
}

const (
	generationSize = 4096    // proofs
	maxRemembered  = 2 << 10 // bytes of a payload
)

var (
	verified      verifiedProofs
	verifications atomic.Uint64
)

// Verifications returns how many signatures this process has verified.
func Verifications() uint64 { return verifications.Load() }

func (v *verifiedProofs) get(hash Hash, p Proof) (Opened, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	known, found := v.newer[hash]
	if !found {
		known, found = v.older[hash]
	}
	if !found || len(p.Signatures) != 1 || !bytes.Equal(p.Signatures[0], known.signature) {
		return Opened{}, false
	}
	return Opened{Hash: hash, Body: copyOf(known.body), Signers: []Signer{known.signer}}, true
}

func (v *verifiedProofs) put(o Opened, p Proof) {
	body := copyOf(o.Body)
	if body == nil || len(p.Signatures) != 1 || len(p.Payload) > maxRemembered {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.newer == nil || len(v.newer) >= generationSize {
		v.newer, v.older = map[Hash]verifiedProof{}, v.newer
	}
	v.newer[o.Hash] = verifiedProof{bytes.Clone(p.Signatures[0]), body, o.Signers[0]}
}

// copyOf returns a body that shares no memory with b, or nil for a kind that is not remembered.
func copyOf(b Body) Body {
	switch b := b.(type) {
	case Request:
		b.Hosts, b.Keys = slices.Clone(b.Hosts), slices.Clone(b.Keys)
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
	known, _ := verified.get(p.Hash(), p)
	return known.Body
}
