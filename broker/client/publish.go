package client

import (
	"context"
	"errors"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// PublishPolicy files signed policy revisions that the brokers do not have yet, and returns how many those were. The
// client follows them only once the brokers have accepted them.
func (c *Client) PublishPolicy(ctx context.Context,
	proofs []statement.Proof) (newest statement.PolicyRef, filed int, err error) {
	if err := c.checkOvertaken(proofs); err != nil {
		return newest, 0, err
	}
	chain, err := extended(c.chain, proofs)
	if err != nil {
		return newest, 0, err
	}
	brokers, err := c.brokers()
	if err != nil {
		return newest, 0, err
	}
	held, err := brokers.Policies(ctx, 0)
	if err != nil {
		return newest, 0, err
	}
	if _, err := extended(chain, held.Policies); err != nil { // another steward was faster just now
		return newest, 0, err
	}
	all := chain.Proofs()
	for _, proof := range all[min(len(held.Policies), len(all)):] {
		if _, err := brokers.Submit(ctx, proof); err != nil {
			return newest, filed, err
		}
		filed++
	}
	return chain.Ref(), filed, c.follow(proofs, fromFile)
}

// extended returns a chain with the revisions that it does not have yet.
func extended(chain policy.Chain, proofs []statement.Proof) (policy.Chain, error) {
	for _, proof := range proofs {
		next, err := chain.Adopt(proof)
		var fork *policy.Fork
		switch {
		case err == nil:
			chain = next
		case errors.As(err, &fork):
			return chain, Overtaken(fork.Revision)
		case !errors.Is(err, policy.ErrKnown):
			return chain, foreignPolicy(err)
		}
	}
	return chain, nil
}

// Overtaken is the refusal of a revision whose number another one has taken. The file should go: with all its
// signatures, anybody could show it to brokers and hosts as evidence of a fork.
func Overtaken(revision uint64) error {
	return broker.Refusef(broker.Conflict,
		"delete the file; add to policy.yaml what pim-ssh policy log shows, and sign it again",
		"this revision %d was overtaken: another one was published first", revision)
}

// checkOvertaken refuses another revision in place of one that custodians signed, once the brokers follow that.
func (c *Client) checkOvertaken(proofs []statement.Proof) error {
	a := c.announced
	if a == nil || !a.InForce || uint64(len(proofs)) < a.Revision || proofs[a.Revision-1].Hash() == a.Proof.Hash() {
		return nil
	}
	return broker.Refusef(broker.Denied, "pim-ssh join CHAINFILE, with the file that the custodians hand out",
		"custodians %s signed another revision %d, and the brokers follow it", commaList(a.By), a.Revision)
}
