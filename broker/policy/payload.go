package policy

import (
	"bytes"
	"cmp"
	"encoding/json/v2"
	"fmt"
	"slices"

	"pim-ssh/broker/statement"
)

// Parse reads a payload. It refuses unknown, missing, duplicate or trailing data, any encoding but the canonical one,
// and documents that fail Check. It does not look at signatures.
func Parse(payload []byte) (*Document, error) {
	doc := new(Document)
	if err := statement.DecodeStrict(payload, doc); err != nil {
		return nil, fmt.Errorf("policy: %w", err)
	}

	again, err := Encode(doc)
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(again, payload) {
		return nil, fmt.Errorf("policy is not in canonical form: it differs from its own encoding at byte %d",
			firstDifference(again, payload))
	}

	doc.index()
	c := checker{doc: doc, isDecoded: true}
	if err := c.checkAll(); err != nil {
		return nil, err
	}
	return doc, nil
}

// open verifies the signatures of a signed policy revision, and returns the parsed document and its signers.
func open(p statement.Proof) (*Document, []statement.Signer, error) {
	signers, err := statement.OpenPayload(statement.KindPolicy, p)
	if err != nil {
		return nil, nil, fmt.Errorf("policy: %w", err)
	}
	doc, err := Parse(p.Payload)
	if err != nil {
		return nil, nil, err
	}
	for _, signer := range signers {
		if !doc.AcceptsTypeOf(signer.Key) {
			return nil, nil, fmt.Errorf("policy: version %d cannot be signed with a key of type %s", doc.V, signer.Key.Type())
		}
	}
	return doc, signers, nil
}

// Encode returns the canonical encoding: struct fields in declaration order, map keys sorted, nil lists as []. Unlike
// Draft, it does not check the document.
func Encode(doc *Document) ([]byte, error) {
	payload, err := json.Marshal(doc, json.Deterministic(true))
	if err != nil {
		return nil, fmt.Errorf("encode policy: %w", err)
	}
	return payload, nil
}

func firstDifference(a, b []byte) int {
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return i
		}
	}
	return min(len(a), len(b))
}

// sorted returns a sorted copy.
func sorted[T cmp.Ordered](list []T) []T { return slices.Sorted(slices.Values(list)) }
