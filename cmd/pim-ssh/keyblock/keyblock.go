package keyblock

import (
	"context"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Command is pim-ssh key.
func Command(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "key", Short: "block a key that may be stolen, at once"}
	cmd.AddCommand(changeCommand(env, false, &cobra.Command{
		Use:   "block KEY|PERSON",
		Short: "make brokers refuse a key, or all keys of a person, and end what they signed",
		Long: "Ends every grant and request that the key asked for or approved, and makes all brokers refuse it.\n" +
			"KEY is SHA256:… or a public key's file. Operators and stewards block anybody's, everybody their own.",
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
	printEnded(ctx, c, open)
	printChange(c, body)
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
	c.Term.Info("blocked %s of %s; no grant or request that rests on that is open", keys, body.Of)
	c.Term.Info("a steward goes on with: %s", replaceCommand(body.Of, body.Keys[0]))
	c.Term.Info("hosts' authorized_keys are not changed: the account %s may still open",
		c.Policy().People[body.Of].Account)
	if c.Policy().Steward(body.Of) {
		c.Term.Warn("%s is a steward: a blocked key still signs policy revisions, until one removes it", body.Of)
	}
}

// replaceCommand returns the command that prepares a revision without a key.
func replaceCommand(of statement.Person, key statement.Key) string {
	return "pim-ssh policy person key " + string(of) + " --remove " + key.Fingerprint() + " --add NEW.pub"
}

// findKeys returns the keys that a person's name, a fingerprint or a file means: among those of the policy, or among
// the blocked ones, which may have left it.
func findKeys(ctx context.Context, c *cli.Connection, name string,
	blocked bool) (statement.Person, []statement.Key, error) {
	owners, err := keyOwners(ctx, c, blocked)
	if err != nil {
		return "", nil, err
	}
	matches := func(key statement.Key) bool { return string(owners[key]) == name }
	if !slices.Contains(slices.Collect(maps.Values(owners)), statement.Person(name)) {
		matches = cli.KeyNamed(name)
	}
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(owners)), func(key statement.Key) bool { return !matches(key) })
	switch {
	case len(keys) == 0 && blocked:
		return "", nil, cli.Missing("pim-ssh key list", "%s is not blocked", name)
	case len(keys) == 0:
		return "", nil, cli.Missing("pim-ssh policy show", "%s is no person and no key of the policy%s", name,
			cli.DidYouMean(name, cli.Strings(slices.Sorted(maps.Values(owners)))))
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
	for person, entry := range c.Policy().People {
		for _, key := range entry.Keys {
			owners[key] = person
		}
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

// printEnded names the grants that were open before, and are not now. Whoever blocked their own key cannot read that.
func printEnded(ctx context.Context, c *cli.Connection, before []api.GrantView) {
	now, err := liveGrants(ctx, c)
	for _, g := range before {
		if err == nil && !slices.ContainsFunc(now, func(open api.GrantView) bool { return open.ID == g.ID }) {
			c.Term.Info("%s has ended: %s as %s on %s%s", cli.ShortID(g.ID), g.Person, g.Role, cli.List(g.Hosts),
				cli.Unverified)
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

// WarnStewards tells a steward of the blocked keys that the policy still lists.
func WarnStewards(ctx context.Context, c *cli.Connection) {
	if !c.Policy().Steward(c.Person()) {
		return
	}
	blocked, _ := blockedKeys(ctx, c) // brokers of 0.1.0 have no such route
	for _, b := range blocked {
		if c.Policy().HoldsKey(b.Of, b.Key) {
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
