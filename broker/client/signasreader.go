package client

import (
	"context"

	"pim-ssh/broker/statement"
)

// SignAsReader signs a document that is not sent to the brokers, such as the manifest of exported audit evidence. It
// signs with the same credentials (listed key or SSO session) with which the user reads the audit log.
//
// The encode callback gets a message header to include in the document, and returns the bytes to sign.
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
