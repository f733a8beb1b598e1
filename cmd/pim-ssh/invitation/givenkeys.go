package invitation

import (
	"context"
	"slices"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/cmd/pim-ssh/cli"
)

// readKeys adds the public keys from the --keys and --passkey flags to the change. With those flags, the steward
// supplies a key directly instead of inviting the user to send one.
func (ch *change) readKeys(ctx context.Context, c *cli.Connection, o AddOptions) (err error) {
	if named := c.SigningKey; named != "" && len(c.TakeOwnKey(ctx, []string{named})) > 0 {
		c.Term.Warn("warning: --key names the key that you sign with, and %s is not yours; to add it, use --keys", named)
	}
	if o.Passkey != "" {
		if ch.passkey, err = policyfile.ParsePasskey(o.Passkey); err != nil {
			return cli.Invalid("for an SSH key, use --keys", "%v", err)
		}
	}

	if !o.HasKeys {
		return nil
	}
	if ch.keys, err = c.UsableKeys(o.Keys); err != nil || !o.Lost {
		return err
	}

	ch.keys = lists.Keep(ch.keys, func(key policyfile.PublicKey) bool {
		owner, _ := c.Chain().LastOwner(key.Key)
		if owner != "" {
			c.Term.Warn("skipped the key %s: it is not new, so the lost computer may have it", key.Key.Fingerprint())
		}
		return owner == ""
	})
	if len(ch.keys) == 0 {
		return cli.Invalid("pim-ssh user show "+string(ch.user), "--lost needs a new key")
	}
	return nil
}

// checkMFA fails if the user's new rights require a security key and the user would have none.
func (ch change) checkMFA(doc *policy.Document, factor policy.FactorKind) error {
	keepsOne := ch.purpose != lostComputer && doc.HasSecurityKey(ch.user)
	getsOne := slices.ContainsFunc(ch.keys, func(key policyfile.PublicKey) bool { return key.Key.SecurityKey() })
	if factor == policy.NoFactor || keepsOne || getsOne {
		return nil
	}
	return cli.Invalid("the same command without --keys, which has the user create one", "%s needs a security key, and "+
		"none of these keys is one", ch.user)
}

// loginCommand returns the "pim-ssh login HASH@ADDRESS" command for a user who was added without a join code. HASH
// identifies the current policy revision, and the command also works if a later revision adds the user. Unlike a join
// code, it only lets its holder read the policy.
func loginCommand(ctx context.Context, c *cli.Connection) (string, error) {
	address, err := c.Read(ctx, (*api.Client).ReadyAddress)
	return "pim-ssh login " + text.ShellWord(c.Chain().Ref().Hash.String()+"@"+address), err
}
