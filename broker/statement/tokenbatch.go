package statement

import (
	"bytes"
	"slices"
)

// An operator can sign many host tokens at once, and so touch a security key only once. The tokens are the leaves of a
// Merkle tree, and the signature is over its root. Each token has its own path to the root, so it is verified alone.

// tokenBatch is the signature namespace for the Merkle root of a batch of host tokens. No message has this kind.
const tokenBatch = KindHostToken + "-batch"

// BatchTokens sets the Batch field of one or more otherwise complete tokens, so that a single signature covers all of
// them. If there is only one token, it is left unchanged.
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

// SignedBytes returns the bytes that a message's signatures cover, and the kind that determines their namespace. These
// are the message's own payload and kind, except for a token in a batch, where the Merkle root is signed.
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

// leafHash hashes the token without its Merkle path. Re-encoding reproduces the received bytes, because decodeAs
// accepts only the canonical encoding.
func (t HostToken) leafHash() (Hash, error) {
	t.Batch = nil
	payload, err := Encode(t)
	return HashOf(payload), err
}

// nodeHash hashes two children in sorted order, so that a path need not say left or right. No payload begins with the
// byte 1, so an inner node cannot be mistaken for a leaf.
func nodeHash(a, b Hash) Hash {
	if bytes.Compare(a[:], b[:]) > 0 {
		a, b = b, a
	}
	return HashOf(slices.Concat([]byte{1}, a[:], b[:]))
}
