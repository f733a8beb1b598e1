package api

import (
	"context"

	"pim-ssh/broker/statement"
)

// Proposals is the answer of GET /v1/proposals.
type Proposals struct {
	Rules   int           `json:"rules"` // the rules version in force; proposals need at least 6
	Waiting *ProposalView `json:"waiting,omitzero"`
	// Current says when the current revision arrived. It is set only while the broker still has the events about that
	// revision.
	Current *RevisionTime `json:"current,omitzero"`
}

// RevisionTime says when brokers first received a revision. It cannot be verified: a revision has no time of signing.
type RevisionTime struct {
	Revision uint64         `json:"revision"`
	Received statement.Time `json:"received"`
}

// ProposalView is a proposed policy revision that still needs signatures. The fields other than Proof are reported by
// the broker, and are unverified.
type ProposalView struct {
	Proof statement.Proof  `json:"proof"` // the proposed revision, with all signatures so far
	By    statement.Person `json:"by"`
	At    statement.Time   `json:"at"`
	Until statement.Time   `json:"until"`
}

// Proposals returns the policy revision that waits for signatures.
func (c *Client) Proposals(ctx context.Context) (Proposals, error) {
	return c.Get[Proposals](ctx, "/v1/proposals")
}
