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

// SignedBytes returns the bytes that a message's signatures cover, and the kind whose signature namespace they use.
// Normally these are simply the message's payload and kind. For a host token that was signed as part of a batch, they
// are the batch's Merkle root and tokenBatch.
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

// leafHash returns the token's leaf in the Merkle tree: the hash of the token without its Batch field. It is safe to
// encode the token again for this. Only canonical JSON is accepted when decoding, so the other fields come out exactly
// as they were received.
func (t HostToken) leafHash() (Hash, error) {
	t.Batch = nil
	payload, err := Encode(t)
	return HashOf(payload), err
}

// nodeHash returns the hash of an inner node of the Merkle tree. The two children are sorted first, so a Merkle path
// need not say which side each sibling is on. The hashed data starts with the byte 1, which no token's JSON does, so an
// inner node cannot be mistaken for a leaf.
func nodeHash(a, b Hash) Hash {
	if bytes.Compare(a[:], b[:]) > 0 {
		a, b = b, a
	}
	return HashOf(slices.Concat([]byte{1}, a[:], b[:]))
}
