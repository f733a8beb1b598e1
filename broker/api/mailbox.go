package api

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"

	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
)

// maxMailBody is the size limit of one encrypted message for a join code's mailbox, once it is encoded as a base64 JSON
// string.
const maxMailBody = invite.MaxSealed*4/3 + 8

// ReadyAddress returns the address of a broker that is ready now, to put into a new join code.
func (c *Client) ReadyAddress(ctx context.Context) (ready string, err error) {
	err = c.eachBroker(func(address string) error {
		ready = address
		return c.only(address).Health(ctx)
	})
	return ready, err
}

// PutLetter leaves an encrypted message, the letter, on a broker for whoever uses a join code. It creates the code's
// mailbox there if necessary. The caller must be an operator or a steward.
//
// A second call replaces the letter, and keeps any reply. If the code is for a host, the broker erases the letter when
// the host replies.
func (c *Client) PutLetter(ctx context.Context, line invite.Line, letter []byte) error {
	path := fmt.Sprintf("%s?expires=%d", mailboxPath(line.Mailbox()), line.Expires)
	if line.Kind == invite.Host {
		path += "&once=true"
	}
	return c.only(line.Address).sendJSON(ctx, http.MethodPut, path, line.SealLetter(letter), &struct{}{})
}

// ReadMailbox fetches and decrypts the two messages in a join code's mailbox: the letter from the code's creator, and
// the reply from whoever used the code. A broker can withhold the reply or return an outdated letter, but cannot forge
// either.
func (c *Client) ReadMailbox(ctx context.Context, line invite.Line) (invite.Mail, error) {
	sealed, err := c.only(line.Address).SealedMail(ctx, line.Mailbox())
	if err != nil {
		return invite.Mail{}, err
	}
	return line.Open(sealed)
}

// SealedMail returns the encrypted content of a mailbox, for a caller that does not have the join code.
func (c *Client) SealedMail(ctx context.Context, id statement.Hash) (invite.SealedMail, error) {
	return c.As(nil).Get[invite.SealedMail](ctx, mailboxPath(id))
}

// Reply puts a reply into a join code's mailbox. Repeating it is harmless, but a different reply then fails with
// Conflict.
func (c *Client) Reply(ctx context.Context, line invite.Line, reply []byte) error {
	return c.only(line.Address).SealedReply(ctx, line.Mailbox(), line.SealReply(reply))
}

// SealedReply sends a reply that is already encrypted, for a caller that does not have the join code.
func (c *Client) SealedReply(ctx context.Context, id statement.Hash, sealed []byte) error {
	return c.post(ctx, mailboxPath(id)+"/reply", sealed, &struct{}{})
}

func mailboxPath(id statement.Hash) string { return "/v1/mailboxes/" + id.String() }

// only returns a copy of the client that calls just the given address. It checks the server's key as the original
// client does.
func (c *Client) only(address string) *Client {
	one := *c
	one.addresses = []string{address}
	one.first = new(atomic.Int32)
	one.hinted = new(atomic.Int32)
	return &one
}
