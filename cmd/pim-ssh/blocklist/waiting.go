package blocklist

import (
	"context"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// CurrentAndPendingRevisions returns the current policy revision, followed by any pending revisions, which are waiting
// for signatures or for their delay to pass.
//
// A block must also cover the keys and SSO identities that a pending revision would give the user, because that
// revision's signers did not know about the block.
func CurrentAndPendingRevisions(ctx context.Context, c *cli.Connection) []*policy.Document {
	docs := []*policy.Document{c.Policy()}
	if announced := c.Announced(); announced != nil {
		docs = append(docs, announced.Next)
	}

	if !c.SeesEverything() && !c.Policy().Blocker(c.Person()) {
		return docs
	}
	proposal, err := c.Proposal(ctx)
	if err != nil {
		c.Term.Warn("cannot check whether a proposed revision gives the user a new key: %s", cli.Cause(err))
	}
	if proposal != nil {
		docs = append(docs, proposal.Next)
	}
	return docs
}

// isWaiting reports whether key is new in a pending policy revision, which means that neither the current revision nor
// any earlier one lists it.
func isWaiting(c *cli.Connection, key statement.Key) bool {
	_, revision := c.Chain().LastOwner(key)
	return revision == 0
}

// submitWithWaiting submits a block that may include keys that only a pending policy revision lists. Before rules
// version 8, brokers refuse all of such a block. In that case, submitWithWaiting blocks the user's other keys, and returns
// an error that says that the pending keys are not blocked.
func submitWithWaiting(c *cli.Connection, body statement.Block, submit func(statement.Block) error) error {
	listed := lists.Drop(body.Keys, func(key statement.Key) bool { return isWaiting(c, key) })
	err := submit(body)
	if err == nil || body.Lift || len(listed) == len(body.Keys) {
		return err
	}
	if len(listed) > 0 {
		body.Keys = listed
		if err := submit(body); err != nil {
			return err
		}
	}
	return broker.Refusef(broker.KindOf(err), "block the user again, after an operator has run: pim-ssh cluster rules 8",
		"a waiting revision gives %s another key, which is not blocked: %v", body.Of, err)
}
