package policy

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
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
}

const policyUsage = "the policy `FILE` to edit (default: ./policy.yaml, or else the one that pim-ssh init wrote)"

// Add adds --policy and --yes to a command.
func (f *EditFlags) Add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.Path, "policy", "", policyUsage)
	cmd.Flags().BoolVarP(&f.Yes, "yes", "y", false, "sign without asking for confirmation")
}

// Edit makes a change to policy.yaml, keeping its comments and layout, and proposes the result. It shows the change and
// asks before it signs, and it writes the file only once the brokers have the revision. If they have it already, it
// signs nothing. It refuses a file that differs from the policy in force in any other way. It prints only to stderr.
func Edit(ctx context.Context, c *cli.Connection, flags EditFlags, change Change) (Outcome, error) {
	p, err := planEdit(ctx, c, flags, change)
	if err != nil {
		return Outcome{}, err
	}
	isNew := p.sent.doc == nil
	if isNew {
		if !p.after.HasLifetime {
			p.after.Lifetime = keptTerm(ctx, c)
		}
		if p.sent, err = submit(ctx, c, p.after.File, signFlags{yes: flags.Yes}); err != nil {
			return Outcome{}, err
		}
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
	case p.after.isInForce(chain):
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
	if len(p.after.changesTo(c.Chain(), p.before.Next(c.Chain(), 0))) == 0 {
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
	chain := c.Chain()
	current := chain.Ref().Revision
	fact := fmt.Sprintf("%s is not the policy in force (revision %d)", s.path, current)
	if waiting != nil && len(s.changesTo(chain, *waiting.Next)) == 0 {
		return anotherIsWaiting(c, waiting)
	}
	if a := c.Announced(); a != nil && len(s.changesTo(chain, *a.Next)) == 0 {
		return broker.Refusef(broker.Conflict, "run this command again after that", "%s: it is revision %d, which "+
			"takes effect %s", fact, a.Revision, c.Time(a.From))
	}
	if number := s.earlierRevision(chain); number > 0 {
		return broker.Refusef(broker.Conflict, "get the newer file, for example with git pull; pim-ssh policy log "+
			"shows what has changed since", "%s: it is the older revision %d", fact, number)
	}
	return broker.Refusef(broker.Conflict, fmt.Sprintf("pim-ssh policy diff %s; then undo those changes, or publish "+
		"them with: pim-ssh policy propose %[1]s", s.path), "%s: it has %s that no steward has published", fact,
		cli.Count(len(s.changesTo(chain, *chain.Current())), "change"))
}

// earlierRevision returns the newest revision before the current one that says the same as the source, or 0.
func (s source) earlierRevision(chain policy.Chain) uint64 {
	const searched = 50 // each comparison reads the whole policy
	current := chain.Ref().Revision
	for number := current - 1; number > 0 && number+searched >= current; number-- {
		if s.isInForce(chain.Until(number)) {
			return number
		}
	}
	return 0
}
