package invite

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/refusal"
	"pim-ssh/broker/statement"
)

// These limits on the fetched policy history keep a fake broker from sending revisions for ever.
var (
	maxRevisions   uint64 = 1 << 16
	maxHistorySize        = 256 << 20 // bytes of memory, with the revisions in compact form
)

// History fetches and verifies the policy history, up to the revision whose hash is in the join code. That one hash
// authenticates the whole history, because each revision contains the hash of the previous one.
//
// The fetch callback returns a page of the revisions after the given number. It need not be trusted, because each page
// is verified before the next is fetched.
//
// Revisions that normally wait for a delay are accepted at once, because they were already in effect for the user who
// created the join code.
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
