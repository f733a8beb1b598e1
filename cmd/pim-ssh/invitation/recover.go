package invitation

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/blocklist"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
	"pim-ssh/cmd/pim-ssh/policyedit"
)

// Recover implements pim-ssh login --recovery-key, for a steward who has lost their keys.
//
// It first connects this computer to the deployment, using a signed policy file. It then publishes a revision that
// replaces the steward's keys with a key on this computer. The custodians' offline break-glass keys sign that revision.
// Running the command again does not sign a second revision.
func Recover(ctx context.Context, env *cli.Env, signedPolicy []byte, typed cli.Settings, flags cli.EditFlags) error {
	c, err := env.Join(typed, signedPolicy)
	if err != nil {
		return err
	}
	if err := c.Update(ctx); err != nil {
		return err
	}
	doc := c.Policy()
	if !doc.Steward(typed.Person) {
		return cli.Usage("add --user with one of: "+cli.List(doc.Stewards.People), "--recovery-key replaces the keys of a steward")
	}

	saved, _ := env.ReadSettings() // a new computer has no settings yet
	if saved.Person != "" && saved.Person != typed.Person {
		return cli.Invalid("add --profile NAME, or use another account", "this account is logged in as %s", saved.Person)
	}

	// Do not reuse a key that the policy has ever listed, because it may be on the lost computer. The exception is the
	// key that an earlier run of this command chose.
	ch := change{user: typed.Person, purpose: lostComputer}
	wanted := keys.Wanted{Name: cmp.Or(typed.Key, saved.Key), Touch: keys.Touches[ch.requiredMFA(doc)], NoPassphrase: flags.Yes,
		Policy: doc}
	if saved.Person == "" {
		wanted.Taken = func(key statement.Key) bool {
			owner, _ := c.Chain().LastOwner(key)
			_, isCustodian := doc.Breakglass.Custodian(key)
			return owner != "" || isCustodian
		}
	}
	own, err := env.Keys("").Own(ctx, wanted)
	if err != nil {
		return err
	}
	if err := errors.Join(c.Pin(), env.WriteSettings(cli.Settings{Person: ch.user, Key: own.Name})); err != nil {
		return err
	}

	if doc.ListsKey(ch.user, own.Key) {
		env.Term.Warn("the policy lists your key %s; if the lost computer has it too, run: pim-ssh user add %s --lost",
			own.Key.Fingerprint(), ch.user)
		if err := Welcome(ctx, env, own.Key); err != nil {
			return err
		}
		if c, err = env.Connect(ctx); err != nil {
			return err
		}
		entry := doc.People[ch.user]
		return blocklist.BlockLostKeys(ctx, c, ch.user, flags.Yes, slices.Concat(entry.Keys, entry.Passkeys)...)
	}
	if waiting := c.Announced(); waiting == nil || !waiting.Next.ListsKey(ch.user, own.Key) {
		ch.keys = []policyfile.PublicKey{{Key: own.Key}}
		if err := policyedit.EditAsCustodians(ctx, c, flags, ch.apply); err != nil {
			return err
		}
	}
	if waiting := c.Announced(); waiting != nil {
		env.Term.Info("your new key replaces the old ones at %s; repeat this command then", env.Time(waiting.From))
	}
	return nil
}
