package client

import (
	"context"

	"pim-ssh/broker/statement"
)

// SignAsReader signs a document outside the protocol, such as an evidence manifest, with the key or SSO session that
// the user reads the audit log with. encode builds the document's bytes from its head.
func (c *Client) SignAsReader(ctx context.Context, kind statement.Kind,
	encode func(statement.Head) ([]byte, error)) (statement.Proof, error) {
	head, err := c.Head(statement.KindSession, FilingLife)
	if err != nil {
		return statement.Proof{}, err
	}
	signer, err := c.signerOf(ctx, head, NoTouch)
	if err != nil {
		return statement.Proof{}, err
	}

	head.Kind = kind
	payload, err := encode(head)
	if err != nil {
		return statement.Proof{}, err
	}
	return SignPayload(ctx, kind, payload, signer)
}
