package client

import (
	"context"
	"path/filepath"

	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Brokers that were restored from a backup lack the policy revisions that came after it. Unless somebody sends those
// back, a steward can sign another revision with the same number, which forks the policy.

// confirmedFile, in Config.Dir, names the newest revision that brokers have shown to be in effect. Later revisions
// came from a file. They are never sent back, because the stewards may have decided not to publish them.
const confirmedFile = "confirmed"

func (c *Client) confirmed() (ref statement.PolicyRef) {
	_ = readJSON(filepath.Join(c.config.Dir, confirmedFile), &ref) // without the file, nothing is sent back
	return ref
}

func (c *Client) noteConfirmed(ref statement.PolicyRef) {
	if c.confirmed() != ref {
		_ = c.writeJSON(confirmedFile, ref) // if this fails, the next update tries again
	}
}

// confirmOrSendBack takes the brokers' answer to a request for the client's newest revision. If they have it, the
// client remembers that. If not, it sends them the revisions that they have lost, unless those are disputed.
// A failure is only a warning.
func (c *Client) confirmOrSendBack(ctx context.Context, shown api.Policies) {
	if len(shown.Policies) > 0 {
		proof, _ := c.chain.Unpack(shown.Policies[0]) // a revision that the chain has stays packed
		if c.chain.Whole(proof).Hash() == c.chain.Ref().Hash {
			c.noteConfirmed(c.chain.Ref())
		}
		return
	}

	confirmed := c.confirmed()
	waitsAgain := shown.Announced != nil && c.chain.RevisionOf(shown.Announced.Hash()) != 0
	if waitsAgain || c.isForked() || c.chain.Place(confirmed) != policy.Known {
		return
	}
	sent, _, err := c.publishMissing(ctx, c.chain.Until(confirmed.Revision), nil)
	switch {
	case err == nil && sent > 0:
		c.config.Warn("sent policy revision %d back to the brokers, which had lost it; if nobody restored them, they may "+
			"have gone back to a snapshot: have an auditor run pim-ssh audit verify", confirmed.Revision)
	case err != nil && !c.warnIfForked(ctx):
		c.config.Warn("the brokers have lost policy revision %d, and sending it back failed: %v; tell the stewards "+
			"before they change the policy", confirmed.Revision, err)
	}
}
