package users

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/blocklist"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/policyedit"
)

// removeCommand is pim-ssh user remove. If propose is true, the command signs the change and sends it to the
// brokers. It is false for the older command "policy person remove", which by default only edits policy.yaml.
func removeCommand(env *cli.Env, propose bool) *cobra.Command {
	c := personChange{propose: propose, isRemoval: true}
	cmd := c.command(env, c.remove, "remove NAME", "remove a user, or only some of their groups or keys",
		"  pim-ssh user remove erin --block --why \"left on 31 March\"\n  pim-ssh user remove erin --group approvers")
	flags := cmd.Flags()
	flags.StringSliceVar(&c.leave, "group", nil, "remove the user only from this `GROUP`")
	flags.StringArrayVar(&c.removeKeys, "keys", nil, "remove only this `KEY`: SHA256:…, or a file of public keys")
	flags.StringArrayVar(&c.removePasskeys, "passkey", nil, "remove only this `PASSKEY`: SHA256:…, or all")
	flags.BoolVar(&c.block, "block", false, "first block the user, immediately and without asking")
	_ = cmd.RegisterFlagCompletionFunc("group", c.complete(env, policyedit.GroupNames)) // fails only for an unknown flag

	cli.RequireWhy(cmd, env, &c.why)
	askWhy := cmd.PreRunE
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case !c.block && flags.Changed("why"):
			return cli.Usage("add --block", "--why is the reason for a block")
		case !c.block:
			return nil
		case !c.propose || slices.ContainsFunc([]string{"group", "keys", "passkey"}, flags.Changed):
			return cli.Usage(`to block one key: pim-ssh block KEY --why "…"`,
				"--block removes the whole user, so it cannot be combined with --group, --keys, --passkey or --propose=false")
		}
		return askWhy(cmd, append(args, "--block"))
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

// blockAndRemove blocks the user first, so that the block does not depend on a valid revision or on other stewards.
func (c *personChange) blockAndRemove(ctx context.Context, to *cli.Connection) error {
	c.path = "the policy"
	c.before = *to.Policy()
	notListed := c.checkKnown()
	switch {
	case notListed != nil && !slices.Contains(slices.Collect(maps.Values(to.Chain().LastOwners())), c.person):
		return notListed
	case c.person == to.Person():
		return cli.Usage("ask another steward to run this command", "you could not remove yourself after blocking your own keys")
	case c.before.Steward(c.person) && c.before.Stewards.Threshold >= len(c.before.Stewards.People):
		return cli.Invalid(fmt.Sprintf(`first, with their signature: pim-ssh policy edit stewards.threshold=%d; if it cannot wait: `+
			`pim-ssh block %s --why "…"`, max(1, len(c.before.Stewards.People)-1), c.person),
			"the policy cannot be changed without %s, so nothing was blocked or removed", c.person)
	}

	if err := blocklist.BlockLeaver(ctx, to, c.person, c.why); err != nil {
		return err
	}
	if notListed != nil {
		return nil
	}
	if err := c.proposeChange(ctx, to, c.remove); err != nil {
		return fmt.Errorf("%s is blocked, but not removed: %w", c.person, err)
	}
	return nil
}

// printWhatStaysOpen prints the last line of user remove.
func (c *personChange) printWhatStaysOpen(ctx context.Context, to *cli.Connection) {
	state := "removed"
	if _, isListed := to.Policy().People[c.person]; isListed {
		state = "in the policy until the revision takes effect"
	}
	if keys, subjects := blocklist.UnblockedCredentials(ctx, to, c.person); len(keys)+len(subjects) > 0 {
		to.Term.Warn("%s is %s, and is NOT blocked, so authorized_keys files or SSO may still let them in; to block them: "+
			"pim-ssh block %[1]s --why \"…\"", c.person, state)
		return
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
