package client

import (
	"bytes"
	"fmt"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
)

// ParseChainFile reads a chain file: one signed policy a line, revision 1 first. It verifies nothing: VerifyChain does.
// In the file of a long history, revisions before the last may be packed: read their payloads from the verified chain.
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

// VerifyChain verifies a policy chain from its first revision, as a person handed it out: what custodians signed in
// place of the stewards counts at once.
func VerifyChain(proofs []statement.Proof) (policy.Chain, error) {
	return policy.Verify(proofs)
}

// ReadChain parses and verifies a chain file.
func ReadChain(data []byte) (policy.Chain, error) {
	proofs, err := ParseChainFile(data)
	if err != nil {
		return policy.Chain{}, err
	}
	return VerifyChain(proofs)
}
