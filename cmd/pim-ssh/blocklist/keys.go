package blocklist

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
)

// changedJSON is what block and unblock print for keys with --json.
type changedJSON struct {
	Of    statement.Person `json:"of"`
	Keys  []statement.Key  `json:"keys"`
	Index uint64           `json:"index"`
}

// applyToKeys blocks or unblocks the keys that the command's argument selects (see findKeys).
func (typed Change) applyToKeys(ctx context.Context, c *cli.Connection) error {
	of, keys, err := typed.findKeys(ctx, c)
	if err != nil {
		return err
	}
	if typed.Lift && of == typed.User() {
		keys = withoutReplaced(c, of, keys)
	}
	switch {
	case len(keys) == 0 && typed.both:
		return nil
	case len(keys) == 0:
		return cli.Missing("pim-ssh block --list", "no current key of %s is blocked", of)
	}
	return submitWithWaiting(c, statement.Block{Of: of, Keys: keys, Lift: typed.Lift, Why: typed.Why},
		func(body statement.Block) error { return typed.submitKeys(ctx, c, body) })
}

// withoutReplaced returns the keys to unblock for a user, leaving out old keys that the policy has replaced. For
// example, after a key is stolen and replaced, the user is unblocked so that SSO works again. The stolen key must stay
// blocked, because it may still be in authorized_keys files.
func withoutReplaced(c *cli.Connection, of statement.Person, keys []statement.Key) (current []statement.Key) {
	listed := revisionsListing(c.Chain(), of)
	for _, key := range keys {
		if len(listed) == 0 || listed[0].HoldsKeyOrPasskey(of, key) || isWaiting(c, key) {
			current = append(current, key)
		} else {
			c.Term.Info("%s stays blocked, because the policy has replaced it; to unblock it, give its fingerprint", key.Fingerprint())
		}
	}
	return current
}

func sendBlock(ctx context.Context, c *cli.Connection, body statement.Block) (_ api.Answer, err error) {
	if body.Head, err = c.Head(statement.KindBlock, client.FilingLife); err != nil {
		return api.Answer{}, err
	}
	return c.Submit(ctx, body)
}

func (typed Change) submitKeys(ctx context.Context, c *cli.Connection, body statement.Block) error {
	if body.Lift {
		// Wait, so that the unblock has a later timestamp than the block. Hosts would ignore it otherwise, and
		// timestamps are in whole seconds.
		time.Sleep(time.Second)
	}

	open, _ := c.UnverifiedGrants(ctx) // best effort: used only to print which grants ended
	answer, err := sendBlock(ctx, c, body)
	if err != nil {
		return err
	}

	if !body.Lift {
		defer printUndoHint(c, body.Of)
	}
	if !typed.both {
		printEnded(ctx, c, open, body.Of, body.Lift)
	}

	if c.JSON() {
		return c.Term.JSON(changedJSON{body.Of, body.Keys, answer.Index})
	}
	printChange(c, body)
	body.Keys = slices.DeleteFunc(body.Keys, statement.Key.IsPasskey)
	if !body.Lift && len(body.Keys) > 0 {
		printStillOpen(ctx, c, body)
	}
	return nil
}

// printUndoHint explains how to undo a block of the wrong user. Blocking is urgent, so it does not ask for confirmation
// first.
func printUndoHint(c *cli.Connection, of statement.Person) {
	others := lists.Without(c.Policy().Stewards.People, of)
	switch {
	case len(others) == 0:
		c.Term.Warn("warning: %s is the only steward, so nobody can undo this block; %[1]s must sign a revision that "+
			"lists a new key with pim-ssh policy sign, and another user must publish it with pim-ssh policy propose", of)
	case !c.JSON():
		c.Term.Detail("if you blocked the wrong user, a steward (%s) can run: pim-ssh unblock %s --why \"…\"", cli.List(others), of)
	}
}

func printChange(c *cli.Connection, body statement.Block) {
	for _, key := range body.Keys {
		c.Term.Value(key.Fingerprint())
	}
	keys := text.Count(len(body.Keys), "key")
	if body.Lift {
		c.Term.Info("unblocked %s of %s; requests and grants that the block ended are not restored", keys, body.Of)
		return
	}

	c.Term.Info("blocked %s of %s, and ended every request and grant that depends on it", keys, body.Of)
	for _, key := range body.Keys {
		if c.Policy().ListsPasskey(body.Of, key) {
			c.Term.Info("next, a steward removes the passkey from the policy: %s", ReplaceKeyCommand(body.Of, key, true))
		}
	}
	if !slices.ContainsFunc(body.Keys, func(key statement.Key) bool { return !key.IsPasskey() }) {
		return // the advice below does not apply to passkeys, which cannot log in or sign revisions
	}

	c.Term.Info("enforcing hosts refuse it once they sync; ordinary sessions stay, but lose sudo")
	listed := slices.IndexFunc(body.Keys, func(key statement.Key) bool { return c.Policy().HoldsKey(body.Of, key) })
	if listed < 0 {
		return
	}
	hasOthers := len(lists.Without(c.Policy().People[body.Of].Keys, body.Keys...)) > 0
	c.Term.Info(`if %s has left, a steward runs: pim-ssh user remove %[1]s --why "…"`, body.Of)
	c.Term.Info("otherwise, a steward runs: %s", ReplaceKeyCommand(body.Of, body.Keys[listed], hasOthers))
	WarnOfPoolKeys(c, body.Of)
	if c.Policy().Steward(body.Of) {
		c.Term.Warn("%s is a steward: a blocked key can still sign policy revisions until it is removed from the policy", body.Of)
	}
}

// WarnOfPoolKeys warns that a steward's computer may still be able to enrol hosts in pools. If the steward ran host add
// --pool, the pool's secret is saved on that computer.
func WarnOfPoolKeys(c *cli.Connection, user statement.Person) {
	doc := c.Policy()
	for _, name := range lists.SortedKeys(doc.Pools) {
		if doc.Steward(user) && len(doc.Pools[name].Keys) > 0 {
			c.Term.Warn("if %s printed the join code of pool %s, that computer can still enrol hosts; to replace the pool's key: "+
				"pim-ssh host add --pool %[2]s --new-key", user, name)
		}
	}
}

// printStillOpen lists the hosts that may still accept the blocked keys, and the privileged accounts that the keys can
// log in to there.
func printStillOpen(ctx context.Context, c *cli.Connection, body statement.Block) {
	uses, err := hostview.ReadKeyUses(ctx, c)
	if err != nil {
		c.Term.Warn("the key still works on hosts in observe mode; an operator can see which: pim-ssh host list")
		return
	}
	for _, key := range body.Keys {
		uses.Print(c.Env, key, true)
	}
	uses.PrintGaps(c.Env)
}

// ReplaceKeyCommand returns the command that a steward runs to take a key out of the policy. If the user has other
// keys that still work, the command keeps them.
func ReplaceKeyCommand(of statement.Person, key statement.Key, hasOthers bool) string {
	switch {
	case key.IsPasskey():
		return "pim-ssh user remove " + string(of) + " --passkey " + key.Fingerprint()
	case hasOthers:
		return "pim-ssh user remove " + string(of) + " --keys " + key.Fingerprint()
	}
	return "pim-ssh user add " + string(of) + " --lost"
}

// findKeys returns the keys that typed.name refers to, and their owner. The name may be a user name, a fingerprint or a
// public key file.
//
// For an unblock, only blocked keys can match. For a block, any key that the policy has ever listed can match. However,
// blocking a current user by name leaves out their former keys.
func (typed Change) findKeys(ctx context.Context, c *cli.Connection) (statement.Person, []statement.Key, error) {
	name := typed.Name
	blocked := typed.Lift
	owners, err := typed.keyOwners(ctx, c)
	if err != nil {
		return "", nil, err
	}

	if lower := strings.ToLower(name); slices.Contains(slices.Collect(maps.Values(owners)), statement.Person(lower)) {
		name = lower
	}
	_, isListed := c.Policy().People[statement.Person(name)]
	_, isMachine := c.Policy().Machines[statement.Person(name)]
	matches := func(key statement.Key) bool {
		listsKey := func(doc *policy.Document) bool { return doc.HoldsKeyOrPasskey(owners[key], key) }
		return string(owners[key]) == name && (blocked || !isListed || slices.ContainsFunc(typed.Revisions, listsKey))
	}
	if !slices.Contains(slices.Collect(maps.Values(owners)), statement.Person(name)) {
		matches = cli.KeyNamed(name)
	}
	keys := lists.Keep(lists.SortedKeys(owners), matches)

	_, invalidName := statement.ParseAnyPerson(string(typed.User()))
	switch {
	case len(keys) == 0 && blocked:
		return "", nil, cli.Missing("pim-ssh block --list", "%s is not blocked%s", name, c.DidYouMeanUser(name))
	case len(keys) == 0 && slices.ContainsFunc(broker.Unblockable(c.Policy()), cli.KeyNamed(name)):
		return "", nil, cli.Denied("replace it in the policy: pim-ssh policy propose",
			"%s is a break-glass key or a CA key, and cannot be blocked", name)
	case len(keys) == 0 && strings.Contains(name, "@") && invalidName != nil && !namesKey(name):
		return "", nil, cli.Missing("pim-ssh access list, which shows SSO users as NAME@ISSUER",
			"no such user: %s%s", name, c.DidYouMeanUser(name))
	case len(keys) == 0 && (isMachine || statement.Person(name).FromDirectory()):
		return "", nil, cli.Missing("pim-ssh block "+name+" --why \"…\"", "the policy lists no key for %s", name)
	case len(keys) == 0 && len(c.Policy().Issuers) > 0 && namesKey(name):
		return "", nil, cli.Missing(`if it is the key of an SSO session, block its user: pim-ssh block NAME@ISSUER --why "…"`,
			"the policy has never listed the key %s", name)
	case len(keys) == 0:
		return "", nil, cli.Missing("pim-ssh policy show", "no such user or key in the policy: %s%s", name, c.DidYouMeanUser(name))
	case slices.ContainsFunc(keys, func(key statement.Key) bool { return owners[key] != owners[keys[0]] }):
		return "", nil, cli.Usage("run the command once for each user", "%s contains keys of several users", name)
	}
	return owners[keys[0]], keys, nil
}

func namesKey(name string) bool {
	keys, _ := cli.PublicKeys(name) // returns no keys if name is a fingerprint or a user
	return len(keys) > 0 || strings.HasPrefix(name, "SHA256:")
}

func (typed Change) keyOwners(ctx context.Context, c *cli.Connection) (map[statement.Key]statement.Person, error) {
	owners := map[statement.Key]statement.Person{}
	if typed.Lift {
		all, err := BlockedKeys(ctx, c)
		for _, b := range all {
			owners[b.Key] = b.Of
		}
		return owners, err
	}

	for _, doc := range typed.Revisions {
		for person, entry := range doc.People {
			for _, key := range slices.Concat(entry.Keys, entry.Passkeys) {
				owners[key] = person
			}
		}
	}

	maps.Copy(owners, c.Chain().LastOwners()) // brokers attribute a key to its most recent owner
	for _, key := range broker.Unblockable(c.Policy()) {
		delete(owners, key)
	}
	return owners, nil
}

// printEnded lists which of the given grants have now ended. After a block, it also warns about the user's grants that
// are still open.
func printEnded(ctx context.Context, c *cli.Connection, before []api.GrantView, of statement.Person, lift bool) {
	for _, g := range c.PrintEnded(ctx, before) {
		if g.Person == of && !lift {
			c.Term.Warn("%s of %s and its sessions continue until %s, because another key signed it; to end it: pim-ssh revoke %[1]s",
				cli.ShortID(g.ID), g.Person, c.Instant(g.Until))
		}
	}
}

// BlockedKeys returns the blocked keys that the user may see.
func BlockedKeys(ctx context.Context, c *cli.Connection) ([]broker.BlockedKey, error) {
	return c.Read(ctx, (*api.Client).BlockedKeys)
}
