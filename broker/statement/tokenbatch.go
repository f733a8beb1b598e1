package statement

import (
	"bytes"
	"slices"
)

// An operator can sign many host tokens at once, and so touch a security key only once. The tokens are the leaves of a
// Merkle tree, and the signature is over its root. Each token has its own path to the root, so it is verified alone.

// tokenBatch gives the signature of a root its own namespace. No message has this kind.
const tokenBatch = KindHostToken + "-batch"

// BatchTokens sets the Batch of one or more complete tokens, so that a signature of one is a signature of all. A single
// token stays as it is.
func BatchTokens(tokens []HostToken) (root Hash, err error) {
	if len(tokens) == 1 {
		return tokens[0].leafHash()
	}
	half := len(tokens) / 2
	left, err := BatchTokens(tokens[:half])
	if err != nil {
		return Hash{}, err
	}
	right, err := BatchTokens(tokens[half:])
	if err != nil {
		return Hash{}, err
	}
	for i := range tokens {
		sibling := left
		if i < half {
			sibling = right
		}
		tokens[i].Batch = append(tokens[i].Batch, sibling)
	}
	return nodeHash(left, right), nil
}

// SignedBytes returns what the signatures of a message are over, and the kind that names their namespace. That is the
// message's own payload and kind, except for a token in a batch.
func SignedBytes(b Body, payload []byte) (Kind, []byte, error) {
	token, _ := b.(HostToken)
	if len(token.Batch) == 0 {
		return b.kind(), payload, nil
	}
	hash, err := token.leafHash()
	for _, sibling := range token.Batch {
		hash = nodeHash(hash, sibling)
	}
	return tokenBatch, hash[:], err
}

// leafHash covers all received bytes but the path, because decodeAs accepts only the canonical encoding.
func (t HostToken) leafHash() (Hash, error) {
	t.Batch = nil
	payload, err := Encode(t)
	return HashOf(payload), err
}

// nodeHash sorts the children, so that a path needs no directions. No payload begins with the byte 1, so a node cannot
// pass for a leaf.
func nodeHash(a, b Hash) Hash {
	if bytes.Compare(a[:], b[:]) > 0 {
		a, b = b, a
	}
	return HashOf(slices.Concat([]byte{1}, a[:], b[:]))
}
