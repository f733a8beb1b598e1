package main

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/standing"
)

// keyCommand is pim-ssh key.
func keyCommand(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "key", Short: "block a key that may be stolen, at once"}
	cmd.AddCommand(changeCommand(env, false, &cobra.Command{
		Use:   "block KEY|PERSON",
		Short: "make brokers and hosts refuse a key, or all keys of a person, and end what they signed",
		Long: "Ends every grant and request that the key asked for or approved, and makes all brokers refuse it.\n" +
			"On hosts that enforce it opens no account any more. A key that has left the policy can be blocked too.\n" +
			"KEY is SHA256:… or a public key's file; whoami shows the SHA256:… of a passkey. PERSON means keys and passkeys.\n" +
			"Operators and stewards block anybody's, everybody their own.",
		Example: "  pim-ssh key block alice --why \"INC-51 laptop stolen\"",
	}), changeCommand(env, true, &cobra.Command{
		Use:   "unblock KEY|PERSON",
		Short: "for stewards: lift the block of somebody else's keys",
	}), &cobra.Command{
		Use:   "list",
		Short: "list the blocked keys",
		Args:  cli.NoArgs("pim-ssh key list"),
		RunE:  func(cmd *cobra.Command, _ []string) error { return list(cmd.Context(), env) },
	})
	return cli.Group(cmd)
}

func changeCommand(env *cli.Env, lift bool, cmd *cobra.Command) *cobra.Command {
	body := statement.Block{Lift: lift}
	hint := func(name string) string { return cmd.CommandPath() + " " + name + " --why \"…\"" }
	cmd.Args = cli.OneArg("KEY or PERSON", "pim-ssh policy show")
	cmd.Flags().StringVar(&body.Why, "why", "", "the reason, in a `TEXT` that stays in the record")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if body.Why == "" {
			return cli.Usage(hint(args[0]), "say why: it stays in the record")
		}
		return change(cmd.Context(), env, args[0], body)
	}
	return cmd
}

// changedJSON is what `key block` and `key unblock` print with -o json.
type changedJSON struct {
	Of    statement.Person `json:"of"`
	Keys  []statement.Key  `json:"keys"`
	Index uint64           `json:"index"`
}

func change(ctx context.Context, env *cli.Env, name string, body statement.Block) error {
	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	if body.Of, body.Keys, err = findKeys(ctx, c, name, body.Lift); err != nil {
		return err
	}
	if body.Lift {
		// Hosts take a lift only if it is newer than the block, and statements count whole seconds.
		time.Sleep(time.Second)
	}
	if body.Head, err = c.Head(statement.KindBlock, client.FilingLife); err != nil {
		return err
	}
	open, _ := liveGrants(ctx, c) // only to say what ends
	answer, err := c.Submit(ctx, body)
	if err != nil {
		return err
	}
	if env.JSON() {
		return env.Term.JSON(changedJSON{body.Of, body.Keys, answer.Index})
	}
	printEnded(ctx, c, open, body.Of, body.Lift)
	printChange(c, body)
	if body.Keys = slices.DeleteFunc(body.Keys, statement.Key.IsPasskey); !body.Lift && len(body.Keys) > 0 {
		printStillOpen(ctx, c, body)
	}
	return nil
}

func printChange(c *cli.Connection, body statement.Block) {
	for _, key := range body.Keys {
		c.Term.Result("%s", key.Fingerprint())
	}
	keys := cli.Count(len(body.Keys), "key")
	if body.Lift {
		c.Term.Info("unblocked %s of %s; what the block ended stays ended", keys, body.Of)
		return
	}
	c.Term.Info("blocked %s of %s; no grant or request that depends on it is open any more", keys, body.Of)
	for _, key := range body.Keys {
		if c.Policy().ListsPasskey(body.Of, key) {
			c.Term.Info("a steward removes the passkey with: %s", replaceCommand(body.Of, key))
		}
	}
	if !slices.ContainsFunc(body.Keys, func(key statement.Key) bool { return !key.IsPasskey() }) {
		return // a passkey opens no account, and signs no revision
	}
	c.Term.Info("hosts that enforce refuse it as soon as they hear of it; logins from before go on, without sudo")
	if _, err := listedSubjects(c, body.Of, ""); err == nil {
		c.Term.Warn("%s can still sign in with another key; to stop that: pim-ssh subject block %[1]s", body.Of)
	}
	listed := slices.IndexFunc(body.Keys, func(key statement.Key) bool { return c.Policy().HoldsKey(body.Of, key) })
	if listed < 0 {
		return
	}
	c.Term.Info("a steward goes on with: %s", replaceCommand(body.Of, body.Keys[listed]))
	if c.Policy().Steward(body.Of) {
		c.Term.Warn("%s is a steward: a blocked key still signs policy revisions, until one removes it", body.Of)
	}
}

// printStillOpen names the hosts that may not refuse the keys, and the privileged accounts that the keys open there.
func printStillOpen(ctx context.Context, c *cli.Connection, body statement.Block) {
	uses, err := standing.ReadKeyUses(ctx, c)
	if err != nil {
		c.Term.Warn("it still opens accounts on hosts that only observe; an operator sees which: pim-ssh host list")
		return
	}
	for _, key := range body.Keys {
		uses.Print(c.Env, key, true)
	}
	uses.PrintGaps(c.Env)
}

// replaceCommand returns the command that prepares a revision without a key.
func replaceCommand(of statement.Person, key statement.Key) string {
	if key.IsPasskey() {
		return "pim-ssh policy person passkey " + string(of) + " --remove " + key.Fingerprint()
	}
	return "pim-ssh policy person key " + string(of) + " --remove " + key.Fingerprint() + " --add NEW.pub"
}

// findKeys returns the keys that a person's name, a fingerprint or a file means: among those that the policy has ever
// listed, or among the blocked ones. The name of somebody in the policy means their present keys only.
func findKeys(ctx context.Context, c *cli.Connection, name string,
	blocked bool) (statement.Person, []statement.Key, error) {
	owners, err := keyOwners(ctx, c, blocked)
	if err != nil {
		return "", nil, err
	}
	_, isListed := c.Policy().People[statement.Person(name)]
	_, isMachine := c.Policy().Machines[statement.Person(name)]
	matches := func(key statement.Key) bool {
		return string(owners[key]) == name && (blocked || !isListed || c.Policy().HoldsKeyOrPasskey(owners[key], key))
	}
	if !slices.Contains(slices.Collect(maps.Values(owners)), statement.Person(name)) {
		matches = cli.KeyNamed(name)
	}
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(owners)), func(key statement.Key) bool { return !matches(key) })
	switch {
	case len(keys) == 0 && blocked:
		return "", nil, cli.Missing("pim-ssh key list", "%s is not blocked", name)
	case len(keys) == 0 && slices.ContainsFunc(broker.Unblockable(c.Policy()), cli.KeyNamed(name)):
		return "", nil, cli.Denied("replace it in a revision: pim-ssh policy propose",
			"%s is a custodian's key or a CA's, and cannot be blocked", name)
	case len(keys) == 0 && (isMachine || statement.Person(name).FromDirectory()):
		return "", nil, cli.Missing("pim-ssh subject block "+name+" --why \"…\"", "the policy lists no key of %s", name)
	case len(keys) == 0:
		return "", nil, cli.Missing("pim-ssh policy show", "the policy lists no person or key %s%s", name,
			cli.DidYouMean(name, cli.Strings(slices.Compact(slices.Sorted(maps.Values(owners))))))
	case slices.ContainsFunc(keys, func(key statement.Key) bool { return owners[key] != owners[keys[0]] }):
		return "", nil, cli.Usage("one command for each person", "%s has keys of several people", name)
	}
	return owners[keys[0]], keys, nil
}

func keyOwners(ctx context.Context, c *cli.Connection, blocked bool) (map[statement.Key]statement.Person, error) {
	owners := map[statement.Key]statement.Person{}
	if blocked {
		all, err := blockedKeys(ctx, c)
		for _, b := range all {
			owners[b.Key] = b.Of
		}
		return owners, err
	}
	for revision := range c.Chain().Ref().Revision {
		for person, entry := range c.Chain().Until(revision + 1).Current().People {
			for _, key := range slices.Concat(entry.Keys, entry.Passkeys) {
				owners[key] = person
			}
		}
	}
	for _, key := range broker.Unblockable(c.Policy()) {
		delete(owners, key)
	}
	return owners, nil
}

func liveGrants(ctx context.Context, c *cli.Connection) ([]api.GrantView, error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return nil, err
	}
	return brokers.Grants(ctx)
}

// printEnded names the grants that were open before and are not now, and those of the keys' owner that go on. Whoever
// blocked their own key cannot read that.
func printEnded(ctx context.Context, c *cli.Connection, before []api.GrantView, of statement.Person, lift bool) {
	now, err := liveGrants(ctx, c)
	for _, g := range before {
		if err == nil && !slices.ContainsFunc(now, func(open api.GrantView) bool { return open.ID == g.ID }) {
			c.Term.Info("%s has ended: %s as %s on %s%s", cli.ShortID(g.ID), g.Person, g.Role, cli.Scope(g.Hosts, g.Labels),
				cli.Unverified)
		}
	}
	for _, g := range now {
		if g.Person == of && !lift {
			c.Term.Warn("%s of %s goes on, because another key signed it, and so does what runs under it; to end it: pim-ssh revoke %[1]s", cli.ShortID(g.ID), g.Person)
		}
	}
}

func blockedKeys(ctx context.Context, c *cli.Connection) ([]broker.BlockedKey, error) {
	brokers, err := c.API(ctx)
	if err != nil {
		return nil, err
	}
	return brokers.BlockedKeys(ctx)
}

// warnStewardsOfBlocks tells a steward of the blocked keys that the policy still lists.
func warnStewardsOfBlocks(ctx context.Context, c *cli.Connection) {
	if !c.Policy().Steward(c.Person()) {
		return
	}
	blocked, _ := blockedKeys(ctx, c) // brokers of 0.1.0 have no such route
	for _, b := range blocked {
		if c.Policy().HoldsKeyOrPasskey(b.Of, b.Key) {
			c.Term.Warn("%s blocked a key of %s: %s%s", b.By, b.Of, b.Why, cli.Unverified)
			c.Term.Warn("  replace it: %s", replaceCommand(b.Of, b.Key))
		}
	}
}

func list(ctx context.Context, env *cli.Env) error {
	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	blocked, err := blockedKeys(ctx, c)
	if err != nil {
		return err
	}
	if len(blocked) == 0 {
		env.Term.Info("no key is blocked")
	}
	for _, b := range blocked {
		if !env.JSON() {
			env.Term.Result("%s of %s, by %s at %s: %s", b.Key.Fingerprint(), b.Of, b.By, b.At, b.Why)
		} else if err := env.Term.JSON(b); err != nil {
			return err
		}
	}
	return nil
}
