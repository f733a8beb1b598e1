package client

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// PublishPolicy submits the signed policy revisions that the brokers do not have yet, and returns how many it
// submitted. The client adopts them only once the brokers have accepted them.
func (c *Client) PublishPolicy(ctx context.Context,
	proofs []statement.Proof) (newest statement.PolicyRef, filed int, err error) {
	chain, err := extended(c.chain, proofs)
	if err != nil {
		return newest, 0, err
	}
	filed, waiting, err := c.publishMissing(ctx, chain, proofs)
	if err != nil {
		return newest, filed, err
	}
	if waiting == nil {
		c.noteConfirmed(chain.Ref())
	}

	err = c.follow(proofs, fromFile)
	// If the revision is waiting for its delay at the brokers, Client.Announced must say so. That holds even if this
	// client already uses the revision, because it was in the policy file with which the user joined.
	c.announced = cmp.Or(c.announced, waiting)
	return chain.Ref(), filed, err
}

// publishMissing submits the revisions of chain that the brokers lack, and returns how many it submitted. If the last
// one must wait for a delay, it also describes that wait.
func (c *Client) publishMissing(ctx context.Context, chain policy.Chain,
	proofs []statement.Proof) (filed int, waiting *Announced, _ error) {
	held, err := c.publishedPart(ctx, chain)
	if err != nil {
		return 0, nil, err
	}

	for revision := held + 1; revision <= chain.Ref().Revision; revision++ {
		if waiting != nil {
			who := "custodians"
			if len(waiting.Stewards) > 0 {
				who = "stewards"
			}
			return filed, nil, broker.Refusef(broker.Conflict, "apply the file again once that revision is in effect",
				"revision %d, which %s signed, has not taken effect yet, so the brokers cannot accept a later one",
				waiting.Revision, who)
		}

		proof := chain.Proof(revision)
		hash := proof.Hash()
		// If the caller passed this revision, publish the caller's copy. The copy in the client's chain may have fewer
		// signatures, and may lack those that let the revision skip its delay.
		if i := slices.IndexFunc(proofs, func(p statement.Proof) bool { return p.Hash() == hash }); i >= 0 {
			proof = proofs[i]
		}
		if waiting, err = c.publish(ctx, chain.Until(revision-1), proof); err != nil {
			return filed, nil, err
		}
		filed++
	}
	return filed, waiting, nil
}

// publish submits a signed revision to the brokers. The argument "before" is the policy history up to the previous
// revision. If the brokers make the revision wait for a delay, the result describes that wait. Otherwise it is nil.
func (c *Client) publish(ctx context.Context, before policy.Chain, proof statement.Proof) (*Announced, error) {
	brokers, err := c.brokers()
	if err != nil {
		return nil, err
	}
	if _, err := brokers.Submit(ctx, proof); err != nil {
		return nil, err
	}

	var early *policy.Announced
	if _, err := before.Advance(proof); !errors.As(err, &early) {
		return nil, nil
	}

	shown, err := brokers.Policies(ctx, early.Revision-1)
	if err != nil || len(shown.Policies) > 0 {
		return nil, err
	}
	return &Announced{Announced: early, Proof: proof, From: cmp.Or(shown.AnnouncedFrom, c.Clock().Add(early.Delay))}, nil
}

// published returns the brokers' revision with this number, or nil if they have none. The result is unverified.
func (c *Client) published(ctx context.Context, revision uint64) (*statement.Proof, error) {
	brokers, err := c.brokers()
	if err != nil {
		return nil, err
	}
	shown, err := brokers.Policies(ctx, revision-1)
	if err != nil || len(shown.Policies) == 0 {
		return nil, err
	}
	return &shown.Policies[0], nil
}

// publishedPart returns how many revisions of a chain the brokers have published. It asks from the newest revision
// backwards, because a whole chain of large policies does not fit in one answer.
func (c *Client) publishedPart(ctx context.Context, chain policy.Chain) (uint64, error) {
	for revision := chain.Ref().Revision; revision > 1; revision-- {
		theirs, err := c.published(ctx, revision)
		switch {
		case err != nil:
			return 0, err
		case theirs != nil && theirs.Hash() != chain.Until(revision).Ref().Hash:
			return 0, taken(chain.Until(revision-1), *theirs)
		case theirs != nil:
			return revision, nil
		}
	}
	return 1, nil
}

// CheckNotTaken returns an error if someone else has already published the next revision. If the given chain ends at
// revision 7, for example, it fails if the brokers have a revision 8 whose hash is not the given hash.
//
// Call it before signing a revision, because the client's own chain can be behind the brokers'. That happens while a
// revision's delay is still running on this client, or if the client cannot read the revision.
func (c *Client) CheckNotTaken(ctx context.Context, before policy.Chain, next statement.Hash) error {
	theirs, err := c.published(ctx, before.Ref().Revision+1)
	if theirs == nil || theirs.Hash() == next {
		return err
	}
	return taken(before, *theirs)
}

// taken returns the error for a revision that cannot be published, because the brokers already have another revision
// with its number.
func taken(before policy.Chain, theirs statement.Proof) error {
	revision := before.Ref().Revision + 1
	var early *policy.Announced
	switch _, err := before.CatchUp(theirs); {
	case err == nil:
		return Overtaken(revision)
	case errors.As(err, &early):
		return broker.Refusef(broker.Denied, "pim-ssh login CHAINFILE --no-sso, with the signed policy file from the custodians",
			"custodians %s signed a different revision %d, and the brokers use it", commaList(early.By), revision)
	default:
		return broker.Refusef(broker.Denied,
			"update this program if the brokers are newer; otherwise try another broker with PIM_SSH_BROKER=HOST:PORT",
			"a broker has a different revision %d, which fails verification on this computer: %w", revision, err)
	}
}

// extended returns the chain with the given revisions appended, skipping any that it already has.
func extended(chain policy.Chain, proofs []statement.Proof) (policy.Chain, error) {
	chain, err := chain.Extend(proofs, policy.Chain.Adopt)
	if fork, isFork := errors.AsType[*policy.Fork](err); isFork {
		return chain, Overtaken(fork.Revision)
	}
	if err != nil {
		return chain, foreignPolicy(err)
	}
	return chain, nil
}

// Overtaken returns the error for a revision that cannot be published because another revision with the same number was
// published first. The error tells the user to delete the signed file. A compromised broker that got hold of it could
// show hosts both revisions, and hosts stop granting access when they see such a fork.
func Overtaken(revision uint64) error {
	return broker.Refusef(broker.Conflict,
		"delete the file, add the changes that pim-ssh policy log shows to policy.yaml, and sign it again",
		"a different revision %d was published before this one", revision)
}
