package users

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/blocklist"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/policyedit"
)

// removeCommand is pim-ssh user remove.
func removeCommand(env *cli.Env) *cobra.Command {
	var c personChange
	var block bool
	cmd := &cobra.Command{
		Use:     "remove NAME",
		Short:   "remove and block a user, or remove some of their groups or keys",
		Example: "  pim-ssh user remove erin --why \"left on 31 March\"\n  pim-ssh user remove erin --group approvers",
		Args:    cli.OneArg("NAME", "pim-ssh user list"),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return c.complete(env, policyedit.UserNames)(cmd, args, typed)
		},
		PreRunE: func(cmd *cobra.Command, _ []string) error {
			if (block || cmd.Flags().Changed("why")) && !(c.propose && c.removesUser()) {
				return cli.Usage(`to block one key: pim-ssh block KEY --why "…"`,
					"--block and --why are for removing the whole user, without --group, --keys, --passkey or --propose=false")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if user := cli.TypedUser(args[0]); user.FromDirectory() {
				env.Term.Warn(`to lock them out now: pim-ssh block %s --why "…"`, text.ShellWord(string(user)))
			}
			return c.run(cmd.Context(), env, args[0])
		},
	}

	c.flags.Add(cmd)
	flags := cmd.Flags()
	flags.BoolVar(&c.propose, "propose", true, "also sign the change and send it to the brokers")
	flags.StringSliceVar(&c.leave, "group", nil, "remove the user only from this `GROUP`")
	flags.StringArrayVar(&c.removeKeys, "keys", nil, "remove only this `KEY`: SHA256:…, or a file of public keys")
	flags.StringArrayVar(&c.removePasskeys, "passkey", nil, "remove only this `PASSKEY`: SHA256:…, or all")
	flags.BoolVar(&block, "block", false, "block the user, which is the default")
	flags.StringVar(&c.flags.BlockReason, "why", "", "the reason for the block, as `TEXT` for the audit log")
	_ = cmd.RegisterFlagCompletionFunc("group", c.complete(env, policyedit.GroupNames)) // fails only for an unknown flag
	return cmd
}

func (c *personChange) run(ctx context.Context, env *cli.Env, name string) (err error) {
	if c.person, err = policyedit.ParseUser(name); err != nil {
		return err
	}
	if c.propose {
		return c.publish(ctx, env)
	}
	if err := c.editFile(ctx, env, c.remove); err != nil {
		return err
	}
	// Ignore errors from connecting, because editing the file works without a deployment.
	if len(policyedit.RemovedKeys(&c.before, &c.after)) > 0 {
		joined, _ := env.Connect(ctx)
		policyedit.WarnOfRemovedKeys(ctx, env, joined, &c.before, &c.after)
	}
	return nil
}

func (c *personChange) publish(ctx context.Context, env *cli.Env) error {
	to, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	if c.removesUser() {
		return c.removeAndBlock(ctx, to)
	}
	return c.proposeChange(ctx, to, c.remove)
}

func (c *personChange) remove() error {
	if c.removesUser() {
		c.editor.RemovePerson(c.person)
	}
	user := c.before.People[c.person]
	return cmp.Or(c.checkKnown(),
		c.removeNamed(c.removeKeys, user.Keys, "key", c.editor.RemoveKey),
		c.removeNamed(c.removePasskeys, user.Passkeys, "passkey", c.editor.RemovePasskey),
		policyedit.Membership{Source: c.path, User: c.person, Leave: c.leave}.Apply(c.editor, &c.before))
}

func (c *personChange) removesUser() bool {
	return len(c.leave)+len(c.removeKeys)+len(c.removePasskeys) == 0
}

// removeNamed calls remove for each key in held that the user asked to remove. An entry in names identifies a key, for
// example by its fingerprint, or is "all". The "what" argument is the noun for error messages: "key" or "passkey".
func (c *personChange) removeNamed(names []string, held []statement.Key, what string,
	remove func(statement.Person, statement.Key)) error {
	if len(held) == 0 && len(names) > 0 {
		return cli.Missing("pim-ssh policy show", "%s has no %s", c.person, what)
	}
	for _, name := range names {
		matches := cli.KeyNamed(name)
		gone := lists.Drop(held,
			func(key statement.Key) bool { return name != "all" && !matches(key) })
		if len(gone) == 0 {
			// Do not report a file that cannot be read as missing, because a script takes that for "already removed".
			_, notPasskey := policyfile.ParsePasskey(name)
			if keys, err := cli.PublicKeys(name); len(keys) == 0 && notPasskey != nil && !strings.HasPrefix(name, "SHA256:") {
				return err
			}
			return cli.Missing("one of: "+cli.List(cli.Fingerprints(held)), "%s is not a %s of %s", name, what, c.person)
		}
		for _, key := range gone {
			remove(c.person, key)
		}
	}
	return nil
}

func (c *personChange) checkKnown() error {
	if _, known := c.before.People[c.person]; known {
		return nil
	}
	return cli.Missing("pim-ssh user list", "%s has no user %s%s", c.path, c.person,
		cli.DidYouMean(string(c.person), policyedit.UserNames(&c.before)))
}

// complete returns a shell completion for names in the policy. It reads policy.yaml, or the published policy if
// --propose is set.
func (c *personChange) complete(env *cli.Env, names func(*policy.Document) []string) cobra.CompletionFunc {
	return cli.Complete(env, func(_ context.Context, to *cli.Connection, _ string) []string {
		if file, err := policyedit.ReadSource(policyedit.SourcePath(env, c.flags.Path)); err == nil && !c.propose {
			return names(&file.Document)
		}
		return names(to.Policy())
	})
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
