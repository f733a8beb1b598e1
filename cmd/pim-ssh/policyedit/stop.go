package policyedit

import (
	"context"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/blocklist"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// PublishStop cancels a revision that is waiting for its delay, after showing it and asking for confirmation. It does
// so by publishing another revision in its place, which changes nothing.
func PublishStop(ctx context.Context, c *cli.Connection, a *client.Announced, flags RevisionFlags) error {
	r, err := newRevision(c.Chain(), c.Chain().Stop(a.Proof.Hash()))
	if err != nil {
		return err
	}

	signer, err := findSigner(ctx, c.Env, flags, r)
	if err != nil {
		return err
	}

	card := Revision{before: c.Chain(), doc: a.Next, proof: a.Proof}.change().With([]term.Field{
		{Label: "signed by", Lines: text.Strings(a.Stewards)},
		term.NewField("applies", c.Time(a.From)),
	})
	if err := c.Agree(ctx, card, flags.Yes, "stop this revision?", ErrNotSigned); err != nil {
		return err
	}

	if r.proof, err = client.SignPayload(ctx, statement.KindPolicy, r.proof.Payload, signer); err != nil {
		return err
	}
	_, _, err = c.PublishPolicy(ctx, r.proofs())
	if err != nil && c.Update(ctx) == nil && c.Chain().Until(a.Revision).Ref().Hash == a.Proof.Hash() {
		return broker.Refusef(broker.Conflict, "undo its changes in a new revision: pim-ssh policy propose",
			"revision %d took effect before it could be stopped", a.Revision)
	}
	for _, l := range blocklist.DroppedBy(r.before, a.Next) {
		c.Term.Warn(`if that revision blocked %s by mistake, run: pim-ssh unblock %[1]s --why "…"`, l.User)
	}
	return err
}
