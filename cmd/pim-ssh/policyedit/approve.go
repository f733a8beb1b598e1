package policyedit

import (
	"context"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Approve adds the user's signature to a proposed revision that is waiting at the brokers. It first runs the same
// checks as "policy sign" does for a revision that stewards pass around as a file.
func Approve(ctx context.Context, c *cli.Connection, p *client.Proposal, flags RevisionFlags, allowSecond bool) error {
	j := joined{c, true}
	r := Revision{before: c.Chain(), doc: p.Next, proof: p.Proof}
	if p.Next.Expires <= c.Clock() {
		return cli.Denied(DeclineHint, "the proposed revision %d expired at %s", p.Next.Revision, c.Instant(p.Next.Expires))
	}
	if err := checkNoSignerIsBlocked(ctx, c, p); err != nil {
		return err
	}

	second, err := j.inspect(ctx, c.Env, &r, flags)
	if err != nil {
		return err
	}
	if second && flags.Yes && !allowSecond {
		return broker.Refusef(broker.Conflict, "ask the other stewards whether they will sign the other revision; if "+
			"not, add --allow-second",
			"you have already signed a different revision %d", r.doc.Revision)
	}

	if err := signAndSend(ctx, c, &r, flags); err != nil {
		return err
	}
	return PrintProposed(c, r)
}

// DeclineHint is the command that hints suggest to a steward who should not sign a proposed revision.
const DeclineHint = "pim-ssh policy decline --why \"…\""

// checkStillWaits fails if a proposed revision was withdrawn or declined while the user reviewed it, or if a signer has
// been blocked. The client must check this, because brokers adopt any revision with enough signatures, even if it is no
// longer pending.
func checkStillWaits(ctx context.Context, c *cli.Connection, r Revision) error {
	p, err := c.Proposal(ctx)
	if err != nil {
		return err
	}
	if p == nil || p.Proof.Hash() != r.proof.Hash() {
		return broker.Refusef(broker.Conflict, "pim-ssh inbox", "the proposed revision %d is no longer pending; "+
			"nothing was signed", r.doc.Revision)
	}
	return checkNoSignerIsBlocked(ctx, c, p)
}

// checkNoSignerIsBlocked refuses a revision if one of the keys that signed it has since been blocked, because a thief
// may have proposed it.
func checkNoSignerIsBlocked(ctx context.Context, c *cli.Connection, p *client.Proposal) error {
	blocked, err := c.Read(ctx, (*api.Client).BlockedKeys)
	for _, b := range blocked {
		if slices.Contains(p.Keys, b.Key) {
			return cli.Denied(DeclineHint, "key %s of %s signed the proposed revision %d, and has since been blocked", b.Key.Fingerprint(), b.Of, p.Next.Revision)
		}
	}
	return err
}
