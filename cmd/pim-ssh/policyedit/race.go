package policyedit

import (
	"context"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/cmd/pim-ssh/cli"
)

// isOvertaken reports whether the brokers have adopted another revision with the same number.
func isOvertaken(ctx context.Context, c *cli.Connection, r Revision) bool {
	if c.Chain().Place(r.Ref()) == policy.Ahead {
		_ = c.Update(ctx) // if no broker answers, assume that there is no competing revision
	}
	return c.Chain().Place(r.Ref()) == policy.Foreign
}

// lostRace returns the error for a change that failed because someone else published a revision first. The connection
// must already have fetched that revision.
func lostRace(c *cli.Connection, base policy.Chain, isEdit bool) error {
	hint := "run this command again"
	// If the user proposed a whole policy.yaml, do not suggest simply retrying. Their file lacks the changes that were
	// just published, so proposing it again would undo them.
	if !isEdit {
		hint = "add the changes that pim-ssh policy log shows to policy.yaml, then run: pim-ssh policy propose"
	}
	doc, _ := c.Chain().At(base.Ref().Revision + 1)
	winner := NewRevisionJSON(base.Current(), doc, c.Chain().Proof(doc.Revision))
	signers := append(text.Strings(winner.Signers), text.Strings(winner.Custodians)...)
	return broker.Refusef(broker.Conflict, hint, "someone else changed the policy first (revision %d, signed by %s), so "+
		"this change was not made", doc.Revision, cli.List(signers))
}
