package users

import (
	"cmp"
	"context"
	"strings"

	"github.com/spf13/cobra"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/policyedit"
)

// personChange holds the flags and the working state of a policy person subcommand.
type personChange struct {
	flags               cli.EditFlags
	account             string
	newKeys             []string // the values of the --key flag of "policy person add"
	addKeys, removeKeys []string
	removePasskeys      []string
	join, leave         []string
	subjects            []string
	propose             bool
	isRemoval, block    bool

	path     string
	person   statement.Person
	before   policy.Document
	after    policy.Document
	editor   *policyfile.Editor
	unpruned []statement.RoleName // roles that policy prune must leave as they are
}

// PersonCommand is pim-ssh policy person, which pim-ssh user has replaced in the help.
func PersonCommand(env *cli.Env) *cobra.Command {
	var c personChange
	add := c.command(env, c.add, "add NAME", "add a user to policy.yaml or to groups",
		"  pim-ssh policy person add hana --key hana.pub --group engineers\n"+
			"  pim-ssh policy person add erin --group approvers --leave engineers\n"+
			"  pim-ssh policy person add bob --subject corp=6f1c2a9e")
	add.Flags().StringArrayVar(&c.subjects, "subject", nil, subjectUsage)
	add.Flags().StringArrayVar(&c.newKeys, "key", nil, "a `FILE` with the new user's public keys, or one public key; "+
		"with --propose, repeat it to give your own key to sign with")
	add.Flags().StringVar(&c.account, "account", "", "the new user's own `ACCOUNT` on hosts (default: NAME)")
	add.Flags().StringSliceVar(&c.join, "group", nil, "add the user to this `GROUP`")
	add.Flags().StringSliceVar(&c.leave, "leave", nil, "remove the user from this `GROUP`")

	remove := removeCommand(env, false)
	remove.Hidden = true

	key := c.command(env, c.changeKeys, "key NAME", "add or remove a user's SSH keys in policy.yaml",
		"  pim-ssh policy person key alice --remove all --add new.pub")
	key.Flags().StringArrayVar(&c.addKeys, "add", nil, "a `FILE` with public keys to add, or one public key")
	key.Flags().StringArrayVar(&c.removeKeys, "remove", nil, "the `KEY` to remove: SHA256:…, a file, or all")
	_ = add.RegisterFlagCompletionFunc("group", c.complete(env, policyedit.GroupNames)) // fails only for an unknown flag
	_ = add.RegisterFlagCompletionFunc("leave", c.complete(env, policyedit.GroupNames))

	cmd := &cobra.Command{Use: "person", Short: "edit users' keys and groups in policy.yaml",
		Example: "  # Edit policy.yaml\n" +
			"  pim-ssh policy person add hana --key hana.pub --group engineers\n\n" +
			"  # Edit it and publish the change in one step\n" +
			"  pim-ssh policy person key erin --add new.pub --propose"}
	cmd.AddCommand(add, remove, key, c.passkeyCommand(env))
	return cli.Group(cmd)
}

func (c *personChange) command(env *cli.Env, edit func() error, use, short, example string) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Example: example,
		Args: cli.OneArg("NAME", "pim-ssh user list"),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveNoFileComp
			}
			return c.complete(env, policyedit.UserNames)(cmd, args, typed)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if user := cli.TypedUser(args[0]); user.FromDirectory() && cmd.Name() == "remove" {
				env.Term.Warn(`to lock them out now: pim-ssh block %s --why "…"`, cli.ShellWord(string(user)))
			}
			return c.run(cmd.Context(), env, args[0], edit)
		}}
	cmd.Flags().BoolVar(&c.propose, "propose", c.propose, "also sign the change and send it to the brokers")
	c.flags.Add(cmd)
	return cmd
}

// editedJSON is what policy person prints with -o json.
type editedJSON struct {
	File    string   `json:"file"`
	Changes []string `json:"changes"`
}

func (c *personChange) run(ctx context.Context, env *cli.Env, name string, edit func() error) (err error) {
	if c.person, err = policyedit.ParseUser(name); err != nil {
		return err
	}
	if c.propose {
		return c.publish(ctx, env, edit)
	}
	if err := c.editFile(ctx, env, edit); err != nil {
		return err
	}
	// Ignore errors from connecting, because editing the file works without a deployment.
	if len(policyedit.RemovedKeys(&c.before, &c.after)) > 0 {
		joined, _ := env.Connect(ctx)
		policyedit.WarnOfRemovedKeys(ctx, env, joined, &c.before, &c.after)
	}
	return nil
}

// publish runs the command with --propose.
func (c *personChange) publish(ctx context.Context, env *cli.Env, edit func() error) error {
	to, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	if c.removesUser() {
		return c.removeAndBlock(ctx, to)
	}
	return c.proposeChange(ctx, to, edit)
}

// proposeChange signs the change and sends it to the brokers.
//
// Removing a user or a key is urgent, so it must work even if policy.yaml is missing or unusable. In that case the
// change is applied to the published policy instead, unless the user named a file with --policy.
func (c *personChange) proposeChange(ctx context.Context, to *cli.Connection, edit func() error) error {
	c.newKeys = to.TakeOwnKey(ctx, c.newKeys)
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

// change wraps an editing method, such as c.add, as a Change.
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
		return nil, nil, cli.Usage("pim-ssh user add --help", "nothing to change in %s", c.path)
	}
	return after.Text, changes, nil
}

func (c *personChange) add() error {
	_, known := c.before.People[c.person]
	switch {
	case known && (len(c.newKeys) > 0 || c.account != ""):
		return cli.Usage("pim-ssh user add "+string(c.person)+" --keys FILE, if this is the same user",
			"%s is already in %s", c.person, c.path)
	case !known && len(c.newKeys) == 0:
		return cli.Usage("the same command with --key FILE", "%s is a new user and requires a public key", c.person)
	case !known:
		c.editor.AddPerson(c.person, statement.Account(c.account))
	}
	return cmp.Or(c.addNamedKeys(c.newKeys), c.changeMembership())
}

func (c *personChange) changeKeys() error {
	if err := c.checkKnown(); err != nil {
		return err
	}
	if err := c.addNamedKeys(c.addKeys); err != nil {
		return err
	}
	return c.removeNamed(c.removeKeys, c.before.People[c.person].Keys, "key", func(key statement.Key) { c.editor.RemoveKey(c.person, key) })
}

// removeNamed calls remove for each key in held that the user asked to remove. An entry in names identifies a key, for
// example by its fingerprint, or is "all". The "what" argument is the noun for error messages: "key" or "passkey".
func (c *personChange) removeNamed(names []string, held []statement.Key, what string, remove func(statement.Key)) error {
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
			remove(key)
		}
	}
	return nil
}

func (c *personChange) addNamedKeys(arguments []string) error {
	for _, argument := range arguments {
		keys, err := cli.PublicKeys(argument)
		if err != nil {
			return err
		}
		c.editor.AddKey(c.person, keys...)
	}
	return nil
}

func (c *personChange) changeMembership() error {
	return policyedit.Membership{Source: c.path, User: c.person, Join: c.join, Leave: c.leave, Subjects: c.subjects}.Apply(c.editor, &c.before)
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
