package client

import (
	"bytes"
	"encoding/json/v2"
	"fmt"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// ParseChainFile parses a signed policy file, which has one revision per line, starting with revision 1. Pass the
// result to VerifyChain, and read the payloads from the chain that it returns. In a long history, the file may store
// older revisions only as differences from earlier revisions.
func ParseChainFile(data []byte) ([]statement.Proof, error) {
	var proofs []statement.Proof
	for number, line := range bytes.Split(bytes.TrimSpace(text.Decode(data)), []byte("\n")) {
		if !bytes.HasPrefix(line, []byte("{")) {
			return nil, fmt.Errorf("line %d is not a signed policy", number+1)
		}
		proof, err := statement.ParseProof(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w; transfer it as a file, because copying and pasting breaks its lines",
				number+1, err)
		}
		proofs = append(proofs, proof)
	}
	return proofs, nil
}

// FormatChainFile is the inverse of ParseChainFile.
func FormatChainFile(proofs []statement.Proof) ([]byte, error) {
	var b bytes.Buffer
	for _, proof := range proofs {
		line, err := json.Marshal(proof)
		if err != nil {
			return nil, fmt.Errorf("signed policy file: %w", err)
		}
		b.Write(append(line, '\n'))
	}
	return b.Bytes(), nil
}

// VerifyChain verifies a policy history, starting at its first revision. Use it only for a file that came from a
// trusted user, because it enforces no delays. Even a revision that custodians signed instead of the stewards takes
// effect at once.
func VerifyChain(proofs []statement.Proof) (policy.Chain, error) {
	return policy.Verify(proofs)
}

// ReadChain parses and verifies a signed policy file.
func ReadChain(data []byte) (policy.Chain, error) {
	proofs, err := ParseChainFile(data)
	if err != nil {
		return policy.Chain{}, err
	}
	return VerifyChain(proofs)
}
