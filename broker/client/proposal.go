package client

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Proposal is a proposed policy revision that the brokers hold until it has enough signatures. The client has verified
// that it follows the client's newest revision, and that at least one steward has signed it. The timestamps and the
// proposer's name come from the brokers, and are unverified.
type Proposal struct {
	api.ProposalView
	Next   *policy.Document // the policy parsed from Proof
	Signed policy.Signatures
	Keys   []statement.Key // the keys that have signed so far
}

// ErrNoProposals is never returned.
//
// Deprecated: Proposal returns nil if the brokers cannot hold a revision that lacks signatures.
var ErrNoProposals = errors.New("these brokers cannot hold policy proposals")

// Proposal returns the revision that waits for signatures, or nil. Stewards, operators, auditors and blockers may ask.
func (c *Client) Proposal(ctx context.Context) (*Proposal, error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return nil, err
	}
	shown, err := brokers.Proposals(ctx)
	if err != nil || shown.Waiting == nil {
		return nil, err
	}

	known := c.chain.Ref()
	p, err := c.verifyProposal(*shown.Waiting)
	if errors.Is(err, policy.ErrGap) && c.Update(ctx) == nil && c.chain.Ref() != known {
		return c.Proposal(ctx) // the client's policy was out of date, so try again with the updated policy
	}
	if err != nil {
		return nil, broker.Refusef(broker.Denied, "pim-ssh policy log; if that shows nothing new, tell the other stewards and an operator",
			"a broker returned a proposed revision that fails verification against revision %d: %w", c.chain.Ref().Revision, err)
	}
	return p, nil
}

func (c *Client) verifyProposal(view api.ProposalView) (*Proposal, error) {
	switch _, err := c.chain.Adopt(view.Proof); {
	case err == nil:
		return nil, errors.New("it has all its signatures but has not been published")
	case !errors.Is(err, policy.ErrUnsigned):
		return nil, err
	}

	next, err := policy.Parse(view.Proof.Payload)
	if err != nil {
		return nil, err
	}
	if next.Revision != c.chain.Ref().Revision+1 {
		return nil, fmt.Errorf("its revision number is %d", next.Revision)
	}

	signers, err := statement.OpenPayload(statement.KindPolicy, view.Proof)
	if err != nil {
		return nil, err
	}
	p := &Proposal{ProposalView: view, Next: next}
	if p.Signed, err = c.Policy().Signatures(next, signers); err != nil {
		return nil, err
	}
	if !slices.Contains(p.Signed.Stewards, view.By) {
		return nil, fmt.Errorf("the broker says that %s proposed it, but they have not signed it", view.By)
	}

	for _, signer := range signers {
		p.Keys = append(p.Keys, signer.Key)
	}
	return p, nil
}

// Propose submits the next revision with the signatures that it has so far. Brokers add them to those they hold, and
// publish the revision once there are enough. The client then adopts it.
func (c *Client) Propose(ctx context.Context, proof statement.Proof) error {
	brokers, err := c.brokers()
	if err != nil {
		return err
	}
	if _, err := brokers.Submit(ctx, proof); err != nil {
		return err
	}
	return c.Update(ctx)
}

// Decline rejects a proposed revision, which any steward may do. It does not invalidate the signatures that the
// revision already has; see SignedRevisions.
func (c *Client) Decline(ctx context.Context, p *Proposal, reason string) error {
	head, err := c.Head(statement.KindDecision, FilingLife)
	if err != nil {
		return err
	}
	_, err = c.Submit(ctx, statement.Decision{Head: head, Request: p.Proof.Hash(), Verdict: statement.Deny, Reason: reason})
	// Brokers treat a denial that matches no proposal as the denial of an access request, and report that request as
	// missing.
	if broker.KindOf(err) == broker.Missing {
		return broker.Refusef(broker.Conflict, "pim-ssh policy log", "revision %d is no longer waiting for signatures", p.Next.Revision)
	}
	return err
}

// signedFile, in Config.Dir, lists the newest policy revisions that this account signed.
const signedFile = "signed"

// maxSigned is how many of the user's most recently signed policy revisions are remembered in signedFile.
const maxSigned = 64

// SignedRevisions returns the policy revisions that this account has signed (see NoteSigned), oldest first. It is used
// to warn a steward who is about to sign a second revision with the same number, because the first signature cannot be
// taken back. The list is kept locally, because a compromised broker could show each steward a different proposal.
func (c *Client) SignedRevisions() ([]statement.PolicyRef, error) {
	path := filepath.Join(c.config.Dir, signedFile)
	var signed []statement.PolicyRef
	err := readJSON(path, &signed)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, broker.Refusef(broker.Invalid, "rm "+path, "cannot read which revisions this account signed: %w", err)
	}
	return signed, nil
}

// NoteSigned records that this account signed a revision. Call it before the signature leaves the program.
func (c *Client) NoteSigned(revision statement.PolicyRef) error {
	unlock := c.lock()
	defer unlock()
	signed, err := c.SignedRevisions()
	if err != nil || slices.Contains(signed, revision) {
		return err
	}
	signed = append(signed, revision)
	return c.writeJSON(signedFile, signed[max(0, len(signed)-maxSigned):])
}
