package client

import (
	"context"

	"pim-ssh/broker/statement"
)

// SignAsReader signs a document that is no statement, such as the manifest of evidence, with the key or sign-in by which
// the person reads the record. encode makes the document's bytes from its head.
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
