package keyblock

import (
	"context"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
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
	hint := "pim-ssh key " + cmd.Name() + " alice --why \"…\""
	cmd.Args = cli.OneArg("KEY or PERSON", hint)
	cmd.Flags().StringVar(&body.Why, "why", "", "the reason, in a `TEXT` that stays in the record")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if body.Why == "" {
			return cli.Usage(hint, "say why: it stays in the record")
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
	if body.Of, body.Keys, err = findKeys(c.Policy(), name); err != nil {
		return err
	}
	if body.Lift {
		if body.Keys, err = onlyBlocked(ctx, c, body.Keys); err != nil {
			return err
		}
	}
	if body.Head, err = c.Head(statement.KindBlock, client.FilingLife); err != nil {
		return err
	}
	answer, err := c.Submit(ctx, body)
	if err != nil {
		return err
	}
	if env.JSON() {
		return env.Term.JSON(changedJSON{body.Of, body.Keys, answer.Index})
	}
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
	c.Term.Info("blocked %s of %s, and ended what was asked for or approved with that", keys, body.Of)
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

// findKeys returns all keys of a person, or the one key of the policy that a fingerprint or file names.
func findKeys(doc *policy.Document, name string) (statement.Person, []statement.Key, error) {
	if entry, known := doc.People[statement.Person(name)]; known {
		return statement.Person(name), entry.Keys, nil
	}
	matches := cli.KeyNamed(name)
	for person, entry := range doc.People {
		if at := slices.IndexFunc(entry.Keys, matches); at >= 0 {
			return person, entry.Keys[at : at+1], nil
		}
	}
	return "", nil, cli.Missing("pim-ssh policy show", "%s is no person and no key of the policy%s", name,
		cli.DidYouMean(name, cli.Strings(slices.Sorted(maps.Keys(doc.People)))))
}

// onlyBlocked leaves out the keys that are not blocked. If none is left it returns all, and the broker says why.
func onlyBlocked(ctx context.Context, c *cli.Connection, keys []statement.Key) ([]statement.Key, error) {
	blocked, err := blockedKeys(ctx, c)
	left := slices.DeleteFunc(slices.Clone(keys), func(key statement.Key) bool {
		return !slices.ContainsFunc(blocked, func(b broker.BlockedKey) bool { return b.Key == key })
	})
	if len(left) == 0 {
		return keys, err
	}
	return left, err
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
