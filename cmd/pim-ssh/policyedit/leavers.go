package policyedit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/blocklist"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// BlockReason returns the reason that the audit log gives for the block of a leaver.
func BlockReason(flags cli.SignFlags) string {
	return cmp.Or(strings.TrimSpace(flags.BlockReason), "removed from the policy")
}

// leaversField lists the users who are blocked when the revision is published.
func (r Revision) leaversField() term.Field {
	field := term.Field{Label: "blocks"}
	for _, l := range blocklist.DroppedBy(r.before, r.doc) {
		field.Lines = append(field.Lines, string(l.User))
	}
	if len(field.Lines) > 0 {
		field.Lines = append(field.Lines, "(all logins, once published; to keep those, remove only the roles)")
	}
	return field
}

// publishAndBlock publishes signed revisions, and blocks the users whom they drop, even if a delay applies.
//
// It blocks first, because a repeated command could not tell who was dropped. A refused block does not stop the revision,
// which takes access away too.
func publishAndBlock(ctx context.Context, c *cli.Connection, proofs []statement.Proof, flags cli.SignFlags) (statement.PolicyRef, int, error) {
	var leavers []blocklist.Leaver
	if next, err := c.Chain().Extend(proofs, policy.Chain.Adopt); err == nil { // otherwise PublishPolicy explains the error
		leavers = blocklist.DroppedBy(c.Chain(), next.Current())
	}
	spared, notBlocked := blocklist.BlockLeavers(ctx, c, leavers, BlockReason(flags))
	if broker.KindOf(notBlocked) == broker.Unavailable {
		return statement.PolicyRef{}, 0, notBlocked
	}

	newest, filed, err := c.PublishPolicy(ctx, proofs)
	if err != nil {
		return newest, filed, err
	}

	// The new revision may no longer need a steward who was spared.
	spared, err = blocklist.BlockLeavers(ctx, c, spared, BlockReason(flags))
	blocklist.WarnOfSpared(c, spared)
	if err = errors.Join(notBlocked, err); err != nil {
		hint := "a steward runs: pim-ssh user remove NAME"
		// Brokers call a block invalid if their rules are too old for it. The version that they name may not be enough,
		// now that the policy no longer lists the keys.
		if broker.KindOf(err) == broker.Invalid {
			hint = fmt.Sprintf("ask an operator: pim-ssh cluster rules %d; then %s", event.Rules, hint)
		}
		err = cli.Denied(hint, "revision %d is published, but %v", newest.Revision, err)
	}
	return newest, filed, err
}
