package invite

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/refusal"
	"pim-ssh/broker/statement"
)

// Limits of a policy history, so that an impostor cannot send revisions for ever.
var (
	maxRevisions   uint64 = 1 << 16
	maxHistorySize        = 256 << 20 // bytes, packed
)

// History returns the verified policy history that ends with the line's pinned revision. Each revision contains the
// hash of the one before it, so the pin vouches for all of them. fetch returns some of the revisions after a given one,
// from a source that need not be trusted. It does not wait for delayed revisions: they were in force for the user who
// created the line. Each page is verified before the next is fetched.
func (l Line) History(fetch func(after uint64) ([]statement.Proof, error)) (policy.Chain, error) {
	var chain policy.Chain
	var page []statement.Proof
	var err error
	for revision := uint64(1); revision <= maxRevisions && chain.Memory() < maxHistorySize; revision++ {
		if len(page) == 0 {
			if page, err = fetch(revision - 1); err != nil {
				return policy.Chain{}, err
			}
		}
		chain, err = chain.Extend(page[:min(1, len(page))], policy.Chain.Adopt)
		if err != nil || chain.Ref().Revision != revision {
			break
		}
		if chain.Ref().Hash == l.Pin {
			return chain, nil
		}
		page = page[1:]
	}
	return policy.Chain{}, l.wrongHistory()
}

func (l Line) wrongHistory() error {
	return refusal.Refusef(refusal.Denied, "check that "+l.Address+" leads to your broker from this machine, and tell an operator",
		"the server at %s did not send the policy that this join code names: it belongs to another deployment, or "+
			"someone is intercepting the connection", l.Address)
}
