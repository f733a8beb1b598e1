package block

import (
	"context"
	"errors"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// waitingRevisions returns the revisions that wait for signatures or for their delay. Their signers did not know of the
// block, so it covers the keys and SSO identities that they would give the user.
func waitingRevisions(ctx context.Context, c *cli.Connection) (waiting []*policy.Document) {
	if announced := c.Announced(); announced != nil {
		waiting = append(waiting, announced.Next)
	}
	if !c.SeesEverything() && !c.Policy().Blocker(c.Person()) {
		return waiting
	}
	proposal, err := c.Proposal(ctx)
	if err != nil && !errors.Is(err, client.ErrNoProposals) {
		c.Term.Warn("cannot check whether a proposed revision gives the user a new key: %s", cli.Cause(err))
	}
	if proposal != nil {
		waiting = append(waiting, proposal.Next)
	}
	return waiting
}

// isWaiting reports whether no revision that has taken effect lists a key.
func isWaiting(c *cli.Connection, key statement.Key) bool {
	_, revision := c.Chain().LastOwner(key)
	return revision == 0
}

// submitWithWaiting is submitKeys, but if brokers refuse the waiting keys, it still blocks the others.
func (typed change) submitWithWaiting(ctx context.Context, c *cli.Connection, body statement.Block) error {
	listed := slices.DeleteFunc(slices.Clone(body.Keys), func(key statement.Key) bool { return isWaiting(c, key) })
	err := typed.submitKeys(ctx, c, body)
	if err == nil || body.Lift || len(listed) == len(body.Keys) {
		return err
	}
	if len(listed) > 0 {
		body.Keys = listed
		if err := typed.submitKeys(ctx, c, body); err != nil {
			return err
		}
	}
	return broker.Refusef(broker.KindOf(err), "block the user again; this needs rules version 8: pim-ssh cluster status",
		"a waiting revision gives %s another key, which is not blocked: %v", body.Of, err)
}
