package invite

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/refusal"
	"pim-ssh/broker/statement"
)

// Limits of a policy history, so that an impostor cannot send revisions for ever.
const (
	maxRevisions   = 1 << 16
	maxHistorySize = 256 << 20 // bytes
)

// History returns the verified policy history that ends with the line's pinned revision. Each revision contains the
// hash of the one before it, so the pin vouches for all of them. fetch returns some of the revisions after a given one,
// from a source that need not be trusted.
func (l Line) History(fetch func(after uint64) ([]statement.Proof, error)) (policy.Chain, error) {
	var proofs []statement.Proof
	for size := 0; len(proofs) < maxRevisions && size < maxHistorySize; {
		page, err := fetch(uint64(len(proofs)))
		if err != nil {
			return policy.Chain{}, err
		}
		if len(page) == 0 {
			break
		}
		for _, proof := range page {
			if proofs = append(proofs, proof); proof.Hash() == l.Pin {
				return l.verify(proofs)
			}
			size += len(proof.Payload)
			for _, signature := range proof.Signatures {
				size += len(signature)
			}
		}
	}
	return policy.Chain{}, l.wrongHistory()
}

// verify does not wait for delayed revisions: they were in force for the user who created the line.
func (l Line) verify(proofs []statement.Proof) (policy.Chain, error) {
	chain, err := policy.Genesis(proofs[0])
	for i := 1; err == nil && i < len(proofs); i++ {
		chain, err = chain.Adopt(proofs[i])
	}
	if err != nil {
		return policy.Chain{}, l.wrongHistory()
	}
	return chain, nil
}

func (l Line) wrongHistory() error {
	return refusal.Refusef(refusal.Denied, "check that "+l.Address+" leads to your broker from this machine, and tell an operator",
		"the server at %s did not send the policy that this line names: it belongs to another deployment, or "+
			"someone is intercepting the connection", l.Address)
}
