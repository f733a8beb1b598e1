package users

import (
	"slices"

	"github.com/spf13/cobra"

	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

func (c *personChange) passkeyCommand(env *cli.Env) *cobra.Command {
	cmd := c.command(env, c.changePasskeys, "passkey NAME", "add or remove a user's passkeys in policy.yaml",
		"  pim-ssh policy person passkey bob --add \"sk-ecdsa-sha2-nistp256@openssh.com AAAA…\" --propose\n"+
			"  pim-ssh policy person passkey bob --remove all")
	cmd.Flags().StringArrayVar(&c.addKeys, "add", nil, "the passkey to add: the `LINE` that the user was shown at enrolment")
	cmd.Flags().StringArrayVar(&c.removePasskeys, "remove", nil, "the `PASSKEY` to remove: SHA256:…, or all")
	return cmd
}

func (c *personChange) changePasskeys() error {
	if err := c.checkKnown(); err != nil {
		return err
	}
	held := c.before.People[c.person].Passkeys
	for _, line := range c.addKeys {
		key, err := policyfile.ParsePasskey(line)
		switch {
		case err != nil:
			return cli.Invalid("for an SSH key: pim-ssh user add "+string(c.person)+" --keys FILE", "%v", err)
		case slices.Contains(held, key.Key):
			return cli.Usage("pim-ssh policy show", "%s already has the passkey %s", c.person, key.Key.Fingerprint())
		}
		c.editor.AddPasskey(c.person, key)
	}
	return c.removeNamed(c.removePasskeys, held, "passkey", func(key statement.Key) { c.editor.RemovePasskey(c.person, key) })
}
