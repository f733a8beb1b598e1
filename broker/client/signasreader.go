package client

import (
	"context"

	"pim-ssh/broker/statement"
)

// SignAsReader signs a document that is not a protocol message, such as an evidence manifest. It uses the same key or
// SSO session with which the user reads the audit log. The encode callback receives the header, and returns the bytes
// to sign.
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
