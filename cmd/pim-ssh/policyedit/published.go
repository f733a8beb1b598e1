package policyedit

import (
	"cmp"
	"context"

	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Published holds the policy that was fetched from the brokers. The signatures of every revision are verified. We have
// to trust the brokers on two points: that they hide no newer revision, and that the revisions in chain have finished
// any waiting period before taking effect.
type Published struct {
	Chain     policy.Chain
	Announced *policy.Document // the next revision, if it is waiting for its delay to end
	Waiting   *policy.Document // the proposed revision that still needs signatures, if this user may see it
}

// FetchChain downloads all revisions of a deployment from the server at address, and verifies their signatures. A policy
// can require a delay before a revision takes effect, but FetchChain does not check that this time has passed.
func FetchChain(ctx context.Context, address string, deployment statement.Hash) (policy.Chain, error) {
	return ExtendChain(policy.Chain{}, deployment, func(after uint64) ([]statement.Proof, error) {
		return api.UnverifiedPoliciesAt(ctx, address, "", deployment, after)
	})
}

// ExtendChain verifies and appends the revisions that fetch returns, until there are no more. On success, the chain has
// a revision whose hash is deployment. That is the first one for a deployment's ID.
func ExtendChain(chain policy.Chain, deployment statement.Hash, fetch func(after uint64) ([]statement.Proof, error)) (policy.Chain, error) {
	const hint = "check the deployment ID, and the brokers' addresses in the file"
	for {
		page, err := fetch(chain.Ref().Revision)
		switch {
		case err != nil:
			return chain, err
		case len(page) == 0 && chain.RevisionOf(deployment) == 0:
			return chain, cli.Denied(hint, "the server that answered is not a broker of deployment %s", deployment)
		case len(page) == 0:
			return chain, nil
		}

		expected := chain.Ref().Revision + uint64(len(page))
		chain, err = chain.Extend(page, policy.Chain.Adopt)
		if chain.Ref().Revision != expected {
			return chain, cli.Denied(hint, "the server sent a revision %d that fails verification: %v", chain.Ref().Revision+1,
				cmp.Or(err, policy.ErrKnown))
		}
	}
}
