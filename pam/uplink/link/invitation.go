package link

import (
	"context"

	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
)

// maxMail is the size limit in bytes for the JSON of a join code's mailbox, which holds two encrypted messages: the
// invitation and the reply.
const maxMail = 3 * invite.MaxSealed

// PoliciesAt fetches the policy revisions that follow revision number "after" from the server at route.Address, without
// verifying that server's key. It is for a machine that has no policy yet, and so knows no broker's key. It works
// without a Client from Open.
func (u Uplink) PoliciesAt(ctx context.Context, route Route, after uint64) ([]statement.Proof, error) {
	return (&Client{uplink: u}).callFor[revisions](ctx, Call{Op: OpPoliciesAt, Route: route, After: &after}, maxPolicies)
}

// Mail returns the encrypted content of a mailbox. The session's route must have the address of the mailbox's broker.
func (c *Client) Mail(ctx context.Context, mailbox statement.Hash) (invite.SealedMail, error) {
	return c.callFor[invite.SealedMail](ctx, Call{Op: OpMail, Mailbox: mailbox}, maxMail)
}

// Reply puts an encrypted reply into a mailbox.
func (c *Client) Reply(ctx context.Context, mailbox statement.Hash, sealed []byte) error {
	_, err := c.callFor[struct{}](ctx, Call{Op: OpReply, Mailbox: mailbox, Reply: sealed}, maxShort)
	return err
}
