package users

import (
	"context"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit"
)

// personChange holds the flags and the working state of user remove and policy prune.
type personChange struct {
	flags                             cli.EditFlags
	removeKeys, removePasskeys, leave []string
	propose                           bool

	path     string
	person   statement.Person
	before   policy.Document
	after    policy.Document
	editor   *policyfile.Editor
	unpruned []statement.RoleName // roles that policy prune must leave as they are
}

// editedJSON is what a command prints with --json if it only edits policy.yaml.
type editedJSON struct {
	File    string   `json:"file"`
	Changes []string `json:"changes"`
}

// proposeChange signs the change and sends it to the brokers.
//
// Removing a user or a key is urgent, so it must work even if policy.yaml is missing or unusable. In that case the
// change is applied to the published policy instead, unless the user named a file with --policy.
func (c *personChange) proposeChange(ctx context.Context, to *cli.Connection, edit func() error) error {
	c.flags.FileIsOptional = true
	before, err := policyedit.SourceToEdit(to, c.flags)
	if err != nil {
		return err
	}
	c.path = before.Path

	if _, _, err := c.apply(before, edit); err == nil {
		c.warnOfKeyFlag(to.Env)
	} else if before.IsInForce(to.Chain()) {
		return err
	}
	return policyedit.ProposeEdit(ctx, to, c.flags, c.change(edit))
}

func (c *personChange) editFile(ctx context.Context, env *cli.Env, edit func() error) error {
	c.path = policyedit.SourcePath(env, c.flags.Path)
	lock, err := env.LockFile(ctx, c.path)
	if err != nil {
		return err
	}
	defer lock.Close()

	before, err := policyedit.ReadSource(c.path)
	if err != nil {
		return err
	}
	text, changes, err := c.apply(before, edit)
	if err != nil {
		return err
	}

	c.warnOfKeyFlag(env)
	for _, warning := range policyedit.NewWarnings(&c.before, &c.after, env.Clock()) {
		env.Term.Warn("warning: %s", warning)
	}
	if err := before.Replace(text); err != nil {
		return err
	}

	if env.JSON() {
		return env.Term.JSON(editedJSON{c.path, changes})
	}
	for _, change := range changes {
		env.Term.Result("%s", change)
	}
	env.Term.Info("updated %s; publish it with: pim-ssh policy propose %s", c.path, c.path)
	return nil
}

// warnOfKeyFlag catches a mix-up of --key (the key to sign with) and --keys (the keys to remove). It warns if a user is
// being removed entirely and --key names one of that user's keys. This is not an error, because stewards may sign their
// own removal.
func (c *personChange) warnOfKeyFlag(env *cli.Env) {
	if _, stays := c.after.People[c.person]; stays || env.SigningKey == "" {
		return
	}
	for _, key := range c.before.People[c.person].Keys {
		if cli.KeyNamed(env.SigningKey)(key) || cli.KeyNamed(env.SigningKey+".pub")(key) {
			env.Term.Warn("warning: --key chooses the key that signs, so this removes %s entirely; to remove only "+
				"that key, run: pim-ssh user remove %[1]s --keys %s", c.person, key.Fingerprint())
		}
	}
}

// change wraps an editing method, such as c.remove, as a Change.
func (c *personChange) change(edit func() error) policyedit.Change {
	return func(e *policyfile.Editor, doc *policy.Document) error {
		c.editor = e
		c.before = *doc
		return edit()
	}
}

// apply returns the edited text and a description of the changes. It fails if nothing changes.
func (c *personChange) apply(before policyedit.Source, edit func() error) (text []byte, changes []string, err error) {
	after, err := before.With(c.change(edit))
	if err != nil {
		return nil, nil, err
	}
	c.after = after.Document
	changes = policyfile.Difference(&c.before, &c.after)
	if len(changes) == 0 {
		return nil, nil, cli.Usage("pim-ssh user remove --help", "nothing to change in %s", c.path)
	}
	return after.Text, changes, nil
}
