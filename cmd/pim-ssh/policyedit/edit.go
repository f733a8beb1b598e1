package policyedit

import (
	"bytes"
	"context"
	"io"
	"slices"

	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Change edits a policy.yaml, whose parsed content is doc. It runs more than once, so it must have no side effects. If
// doc already has the change, it must do nothing, so that an interrupted command can be rerun.
type Change = func(e *policyfile.Editor, doc *policy.Document) error

// ProposeEdit calls Edit and prints the outcome.
func ProposeEdit(ctx context.Context, c *cli.Connection, flags cli.EditFlags, change Change) error {
	outcome, err := Edit(ctx, c, flags, change)
	if err != nil {
		return err
	}
	return outcome.Print(c.Env)
}

// Edit makes a change to policy.yaml, keeping its comments and layout, and proposes the result. It shows the change and
// asks before signing, and writes the file only once the brokers have the revision. If the brokers already have the
// change, nothing is signed. Edit prints only to stderr.
//
// If the file is outdated, Edit also brings it up to date. A file with unpublished changes of its own is refused.
func Edit(ctx context.Context, c *cli.Connection, flags cli.EditFlags, change Change) (Outcome, error) {
	lock, err := takeTurn(ctx, c, flags)
	if err != nil {
		return Outcome{}, err
	}
	defer lock.Close()
	return editInTurn(ctx, c, flags, change)
}

// takeTurn locks policy.yaml, waiting for other commands that use it, and then fetches any revisions that they
// published.
func takeTurn(ctx context.Context, c *cli.Connection, flags cli.EditFlags) (io.Closer, error) {
	lock, err := c.LockFile(ctx, SourcePath(c.Env, flags.Path))
	if err != nil {
		return nil, err
	}
	if err := c.Update(ctx); err != nil {
		_ = lock.Close()
		return nil, err
	}
	return lock, nil
}

func editInTurn(ctx context.Context, c *cli.Connection, flags cli.EditFlags, change Change) (Outcome, error) {
	p, err := planEdit(ctx, c, flags, change)
	if err != nil {
		return Outcome{}, err
	}
	// Say this before signing, because a file that names no origin may have been changed back on purpose.
	if len(p.missed) > 0 {
		c.Term.Warn("%s is an older revision, so it also gets these published changes: %s", p.before.Path,
			summary.Some(p.missed, "; "))
	}

	custodians, err := findCustodians(ctx, c, flags.CustodianKeys, &p.after.Document)
	if err != nil {
		return Outcome{}, err
	}

	isNew := p.sent.doc == nil
	if isNew {
		if p.sent, err = Submit(ctx, c, p.chain, p.after.File, RevisionFlags{SignFlags: flags.SignFlags, IsEdit: true, ChoseTerm: p.changesTerm()}); err != nil {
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
	if !isNew && outcome.InForce() {
		c.Term.Info("revision %d, which is in effect, already has this change", outcome.Revision)
	} else if err := explainState(c, p.sent, outcome.State); err != nil {
		return Outcome{}, err
	}

	if !p.before.isExported {
		outcome.File = p.before.Path
		return outcome, p.write(c)
	}
	if path := SourcePath(c.Env, ""); !filecheck.IsMissing(path) {
		c.Term.Warn("%s was not updated, because it was not the policy in force; to compare them, run: pim-ssh "+
			"policy status %[1]s", path)
	}
	return outcome, nil
}

// SourceToEdit returns the text to edit, which is normally policy.yaml. It returns an export of the policy in force
// instead if there is no such file, or if the file is unusable and flags.FileIsOptional is set.
func SourceToEdit(c *cli.Connection, flags cli.EditFlags) (Source, error) {
	if HasNoSource(c.Env, flags.Path) {
		return exported(c.Chain())
	}
	s, err := ReadSource(SourcePath(c.Env, flags.Path))
	if !flags.FileIsOptional || flags.Path != "" {
		return s, err
	}
	if err == nil && s.canCatchUp(c.Chain()) {
		return s, nil
	}
	return exported(c.Chain())
}

// CheckEditable is a dry run of Edit's checks. For example, it fails if the user is not a steward or policy.yaml cannot
// be edited. Commands call it to fail early, before they create a key or print a join code. The change may be nil.
func CheckEditable(ctx context.Context, c *cli.Connection, flags cli.EditFlags, change Change) error {
	if change == nil {
		change = func(*policyfile.Editor, *policy.Document) error { return nil }
	}
	_, err := planEdit(ctx, c, flags, change)
	return err
}

// plannedEdit is a change that has been checked, and not yet signed or written.
type plannedEdit struct {
	chain       policy.Chain // the policy history that the edit is based on
	before      Source       // the file as it was read
	base, after Source       // the text that the change applies to, and the result, which is signed
	missed      []string     // the published changes that base has and before lacks
	sent        Revision     // the revision at the brokers that contains this change; zero if they have none yet
}

func (p plannedEdit) changesTerm() bool {
	return p.after.Lifetime != p.base.Lifetime || p.after.HasLifetime != p.base.HasLifetime
}

func planEdit(ctx context.Context, c *cli.Connection, flags cli.EditFlags, change Change) (p plannedEdit, err error) {
	if err := CheckSteward(c); err != nil {
		return p, err
	}
	waiting, err := c.Proposal(ctx)
	if err != nil {
		return p, err
	}

	if p.before, err = SourceToEdit(c, flags); err != nil {
		return p, err
	}
	chain := c.Chain()
	p.chain = chain

	p.base = p.before
	edited, err := p.before.With(change)
	switch {
	case p.before.IsInForce(chain), err == nil && edited.differsOnlyBy(change, chain):
	case !p.catchUp():
		return p, notInForce(c, p.before, waiting)
	}
	p.catchUpTerm(ctx, c)
	if p.after, err = p.base.With(change); err != nil {
		return p, err
	}

	switch announced := c.Announced(); {
	case p.changesTerm() && waiting == nil: // a new validity period always needs a new revision
	case p.after.IsInForce(chain) && !p.changesTerm():
		p.sent = currentRevision(chain)
	case announced != nil && len(p.after.changesTo(chain, *announced.Next)) == 0:
		p.sent = Revision{before: chain, doc: announced.Next, proof: announced.Proof}
	case waiting != nil && len(p.after.changesTo(chain, *waiting.Next)) == 0:
		p.sent = Revision{before: chain, doc: waiting.Next, proof: waiting.Proof}
	case waiting != nil:
		return p, anotherIsWaiting(c, waiting)
	}
	return p, nil
}

// catchUp brings p.base up to date, and reports whether that was possible.
func (p *plannedEdit) catchUp() bool {
	base, ok := p.before.caughtUp(p.chain)
	if ok {
		current := p.chain.Current()
		says := p.before.Next(p.chain, current.Expires)
		p.base = base
		p.missed = policyfile.Difference(&says, current)
	}
	return ok
}

// catchUpTerm updates "expires" in p.base, if a revision that the file has missed chose another term.
func (p *plannedEdit) catchUpTerm(ctx context.Context, c *cli.Connection) {
	origin := p.before.Origin(p.chain).Revision
	isBehind := len(p.missed) > 0 || (origin > 0 && origin < p.chain.Ref().Revision)
	if !isBehind || !p.base.HasLifetime {
		return
	}
	term, differs := otherTerm(ctx, c, p.base.Lifetime)
	if !differs {
		return
	}
	base, err := p.base.With(func(e *policyfile.Editor, _ *policy.Document) error {
		e.Set(days(term), "expires")
		return nil
	})
	if err == nil { // otherwise warnOfChangedTerm reports the difference
		p.base = base
		p.missed = slices.Insert(p.missed, 0, "expires: "+days(term))
	}
}

// differsOnlyBy reports whether the given change is the only difference between the file and the current policy. That
// happens after an interrupted command or a declined revision.
func (s Source) differsOnlyBy(change Change, chain policy.Chain) bool {
	if s.IsInForce(chain) { // The file is already published. Do not apply the change again, because repeating a removal would fail.
		return true
	}
	wanted, err := exported(chain)
	if err == nil {
		wanted, err = wanted.With(change)
	}
	return err == nil && len(s.changesTo(chain, wanted.Next(chain, 0))) == 0
}

// write updates the file after the brokers have received the revision.
func (p plannedEdit) write(c *cli.Connection) error {
	path := p.before.Path
	text := p.after.textAs(c.Chain(), p.sent, p.chain.Ref())
	if !bytes.Equal(text, p.before.Text) {
		if err := p.before.Replace(text); err != nil {
			return cli.Invalid("run this command again; it will only update the file", "the brokers have revision %d, but %s "+
				"was not updated: %v", p.sent.doc.Revision, path, err)
		}
		c.Term.Info("updated %s", path)
	}
	return nil
}

// notInForce explains how a file differs from the policy in force, and what to do about it.
func notInForce(c *cli.Connection, s Source, waiting *client.Proposal) error {
	p := Published{Chain: c.Chain()}
	if announced := c.Announced(); announced != nil {
		p.Announced = announced.Next
	}
	if waiting != nil && len(s.changesTo(p.Chain, *waiting.Next)) == 0 {
		return anotherIsWaiting(c, waiting)
	}
	_, _, err := p.compare(c.Env, s)
	return err
}
