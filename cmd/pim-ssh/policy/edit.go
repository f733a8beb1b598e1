package policy

import (
	"bytes"
	"context"
	"errors"

	"github.com/spf13/cobra"

	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Change edits a policy.yaml that says doc. It runs more than once, so it must have no other effect. If doc already has
// the change, it must do nothing: that is how a repeated command continues.
type Change func(e *policyfile.Editor, doc *policy.Document) error

// EditFlags are the flags of every command that changes the policy.
type EditFlags struct {
	Path string // "": see sourcePath
	Yes  bool

	CustodianKeys []string // files of current custodians' keys, which also sign if the change needs them

	key        string // the steward's
	unreadable bool
}

const policyUsage = "the policy `FILE` to edit (default: ./policy.yaml, or else the one that pim-ssh init wrote)"

// Add adds --policy and --yes to a command.
func (f *EditFlags) Add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.Path, "policy", "", policyUsage)
	cmd.Flags().BoolVarP(&f.Yes, "yes", "y", false, "sign without asking for confirmation")
}

// AddAll is Add, and also adds --allow-unreadable. It is for changes that can require a newer release.
func (f *EditFlags) AddAll(cmd *cobra.Command) {
	f.Add(cmd)
	cmd.Flags().BoolVar(&f.unreadable, "allow-unreadable", false, unreadableUsage)
}

// editAndPrint is a whole command that makes one change.
func editAndPrint(ctx context.Context, env *cli.Env, flags EditFlags, change Change) error {
	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	outcome, err := Edit(ctx, c, flags, change)
	if err != nil {
		return err
	}
	return outcome.Print(env)
}

// Edit makes a change to policy.yaml, keeping its comments and layout, and proposes the result. It shows the change and
// asks before it signs, and it writes the file only once the brokers have the revision. If they have it already, it
// signs nothing. It refuses a file that differs from the policy in force in any other way. It prints only to stderr.
func Edit(ctx context.Context, c *cli.Connection, flags EditFlags, change Change) (Outcome, error) {
	p, err := planEdit(ctx, c, flags, change)
	if err != nil {
		return Outcome{}, err
	}
	custodians, err := findCustodians(ctx, c, flags.CustodianKeys, &p.after.Document)
	if err != nil {
		return Outcome{}, err
	}
	isNew := p.sent.doc == nil
	if isNew {
		file := p.after.File
		if !file.HasLifetime {
			file.Lifetime = keptTerm(ctx, c)
		}
		if p.sent, err = submit(ctx, c, file, signFlags{yes: flags.Yes, key: flags.key, unreadable: flags.unreadable}); err != nil {
			return Outcome{}, err
		}
	}
	if err := addCustodians(ctx, c, &p.sent, custodians, isNew || flags.Yes); err != nil {
		return Outcome{}, err
	}
	outcome, err := outcomeOf(c, p.sent)
	if err != nil {
		return Outcome{}, err
	}
	outcome.File = p.after.path
	if !isNew && outcome.InForce() {
		c.Term.Info("revision %d, which is in effect, already has this change", outcome.Revision)
	} else if err := explainState(c, p.sent, outcome.State); err != nil {
		return Outcome{}, err
	}
	return outcome, p.write(c)
}

// CheckEditable returns the error with which Edit would refuse the file or the user. Commands call it before they
// create a key or print a line. The change may be nil.
func CheckEditable(ctx context.Context, c *cli.Connection, flags EditFlags, change Change) error {
	if change == nil {
		change = func(*policyfile.Editor, *policy.Document) error { return nil }
	}
	_, err := planEdit(ctx, c, flags, change)
	return err
}

// plannedEdit is a change that has been checked, and not yet signed or written.
type plannedEdit struct {
	before, after source
	sent          revision // the revision that has the change, if the brokers have one
}

func (p plannedEdit) changesTerm() bool {
	return p.after.Lifetime != p.before.Lifetime || p.after.HasLifetime != p.before.HasLifetime
}

func planEdit(ctx context.Context, c *cli.Connection, flags EditFlags, change Change) (p plannedEdit, err error) {
	if err := checkSteward(c); err != nil {
		return p, err
	}
	if p.before, err = readSource(sourcePath(c.Env, flags.Path)); err != nil {
		return p, err
	}
	chain := c.Chain()
	waiting, err := c.Proposal(ctx)
	if err != nil && !errors.Is(err, client.ErrNoProposals) {
		return p, err
	}
	p.after, err = p.before.with(change)
	if !p.before.isInForce(chain) && (err != nil || !p.after.differsOnlyBy(change, chain)) {
		return p, notInForce(c, p.before, waiting)
	}
	if err != nil {
		return p, err
	}
	switch announced := c.Announced(); {
	case p.changesTerm() && waiting == nil: // only a new revision can have the new term
	case p.after.isInForce(chain) && !p.changesTerm():
		number := chain.Ref().Revision
		p.sent = revision{before: chain.Until(number - 1), doc: chain.Current(), proof: chain.Proofs()[number-1]}
	case announced != nil && len(p.after.changesTo(chain, *announced.Next)) == 0:
		p.sent = revision{before: chain, doc: announced.Next, proof: announced.Proof}
	case waiting != nil && len(p.after.changesTo(chain, *waiting.Next)) == 0:
		p.sent = revision{before: chain, doc: waiting.Next, proof: waiting.Proof}
	case waiting != nil:
		return p, anotherIsWaiting(c, waiting)
	}
	return p, nil
}

// differsOnlyBy reports whether the source is the policy in force with a change. An interrupted command leaves such a
// file behind, and so does a revision that was declined.
func (s source) differsOnlyBy(change Change, chain policy.Chain) bool {
	wanted, err := exported(chain)
	if err == nil {
		wanted, err = wanted.with(change)
	}
	return err == nil && len(s.changesTo(chain, wanted.Next(chain, 0))) == 0
}

// write replaces the file, unless somebody has edited it while the command was waiting for an answer.
func (p plannedEdit) write(c *cli.Connection) error {
	if bytes.Equal(p.after.text, p.before.text) {
		return nil
	}
	now, err := readSource(p.before.path)
	if err == nil && !bytes.Equal(now.text, p.before.text) {
		err = errors.New("it was edited in the meantime")
	}
	if err == nil {
		err = cli.RewriteFile(p.after.path, p.after.text)
	}
	if err != nil {
		return cli.Invalid("run this command again; it will only update the file", "the brokers have revision %d, but %s "+
			"was not updated: %v", p.sent.doc.Revision, p.after.path, err)
	}
	c.Term.Info("updated %s", p.after.path)
	return nil
}

// notInForce explains how a file differs from the policy in force, and what to do about it.
func notInForce(c *cli.Connection, s source, waiting *client.Proposal) error {
	p := published{chain: c.Chain()}
	if announced := c.Announced(); announced != nil {
		p.announced = announced.Next
	}
	if waiting != nil && len(s.changesTo(p.chain, *waiting.Next)) == 0 {
		return anotherIsWaiting(c, waiting)
	}
	_, _, err := p.compare(c.Env, s)
	return err
}
