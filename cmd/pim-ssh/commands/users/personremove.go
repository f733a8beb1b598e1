package users

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/cmd/pim-ssh/blocklist"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/policyedit"
)

// removeCommand is pim-ssh user remove. If propose is true, the command signs the change and sends it to the
// brokers. It is false for the older command "policy person remove", which by default only edits policy.yaml.
func removeCommand(env *cli.Env, propose bool) *cobra.Command {
	c := personChange{propose: propose, isRemoval: true}
	cmd := c.command(env, c.remove, "remove NAME", "remove and block a user, or remove some of their groups or keys",
		"  pim-ssh user remove erin --why \"left on 31 March\"\n  pim-ssh user remove erin --group approvers")
	flags := cmd.Flags()
	flags.StringSliceVar(&c.leave, "group", nil, "remove the user only from this `GROUP`")
	flags.StringArrayVar(&c.removeKeys, "keys", nil, "remove only this `KEY`: SHA256:…, or a file of public keys")
	flags.StringArrayVar(&c.removePasskeys, "passkey", nil, "remove only this `PASSKEY`: SHA256:…, or all")
	flags.BoolVar(&c.block, "block", false, "block the user, which is the default")
	flags.StringVar(&c.flags.BlockReason, "why", "", "the reason for the block, as `TEXT` for the audit log")
	_ = cmd.RegisterFlagCompletionFunc("group", c.complete(env, policyedit.GroupNames)) // fails only for an unknown flag

	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		if (c.block || flags.Changed("why")) && !(c.propose && c.removesUser()) {
			return cli.Usage(`to block one key: pim-ssh block KEY --why "…"`,
				"--block and --why are for removing the whole user, without --group, --keys, --passkey or --propose=false")
		}
		return nil
	}
	return cmd
}

func (c *personChange) remove() error {
	if c.removesUser() {
		c.editor.RemovePerson(c.person)
	}
	return cmp.Or(c.changeKeys(), c.changePasskeys(), c.changeMembership())
}

func (c *personChange) removesUser() bool {
	return c.isRemoval && len(c.leave)+len(c.removeKeys)+len(c.removePasskeys) == 0
}

// removeAndBlock proposes the removal, and blocks the user unless the steward answers no. The block does not depend on a
// valid revision or on other stewards.
func (c *personChange) removeAndBlock(ctx context.Context, to *cli.Connection) error {
	c.path = "the policy"
	c.before = *to.Policy()
	notListed := c.checkKnown()
	switch {
	case notListed != nil && blocklist.FindLeaver(to.Chain(), to.Policy(), c.person).IsEmpty():
		return notListed
	case c.person != to.Person() && c.before.Steward(c.person) && c.before.Stewards.Threshold >= len(c.before.Stewards.People):
		return cli.Invalid(fmt.Sprintf(`first, with their signature: pim-ssh policy edit stewards.threshold=%d; if it cannot wait: `+
			`pim-ssh block %s --why "…"`, max(1, len(c.before.Stewards.People)-1), c.person),
			"the policy cannot be changed without %s, so nothing was blocked or removed", c.person)
	}

	notRemoved := c.proposeChange(ctx, to, c.remove)
	if errors.Is(notRemoved, policyedit.ErrNotSigned) || ctx.Err() != nil || c.person == to.Person() {
		return notRemoved
	}
	if notListed != nil && broker.KindOf(notRemoved) == broker.Missing { // a former user is only blocked
		notRemoved = nil
	}

	leaver := blocklist.FindLeaver(to.Chain(), to.Policy(), c.person, blocklist.CurrentAndPendingRevisions(ctx, to)...)
	isBlocked, err := leaver.Block(ctx, to, policyedit.BlockReason(c.flags.SignFlags), c.flags.Yes)
	switch {
	case !isBlocked:
		return errors.Join(notRemoved, err)
	case notRemoved != nil:
		return fmt.Errorf("%s is blocked, but not removed: %w", c.person, notRemoved)
	}
	c.printWhatStaysOpen(ctx, to)
	return nil
}

// printWhatStaysOpen prints the last line of user remove.
func (c *personChange) printWhatStaysOpen(ctx context.Context, to *cli.Connection) {
	state := "removed"
	if _, isListed := to.Policy().People[c.person]; isListed {
		state = "in the policy until the revision takes effect"
	}

	open := []string{"any ordinary session or password"}
	if uses, err := hostview.ReadKeyUses(ctx, to); err != nil {
		open = append(open, "their keys on any host that does not enforce")
	} else if hosts := uses.Accepting(); len(hosts) > 0 {
		open = append(open, "their keys on "+summary.Some(hosts, ", "))
	}
	if to.Policy().Steward(c.person) {
		open = append(open, "their signature on a policy revision")
	}
	if _, isCustodian := to.Policy().Custodians()[policy.CustodianName(c.person)]; isCustodian {
		open = append(open, "their break-glass key")
	}
	to.Term.Warn("%s is blocked, and is %s; what may still work: %s", c.person, state, strings.Join(open, "; "))
}
