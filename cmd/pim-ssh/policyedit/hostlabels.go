package policyedit

import (
	"context"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/cmd/pim-ssh/cli"
)

// ProposeLabels proposes a change of host labels. If policy.yaml has a host_labels
// section, that is updated too, so that proposing the file later does not undo the change.
func ProposeLabels(ctx context.Context, c *cli.Connection, flags cli.EditFlags, relabel Relabel) error {
	lock, err := takeTurn(ctx, c, flags)
	if err != nil {
		return err
	}
	defer lock.Close()
	base := c.Chain()
	next, err := relabel(base.Current())
	if next == nil {
		return err
	}

	file := policyfile.File{Document: *next, HasHostLabels: true}
	// If a signed revision with this change is already waiting for its delay, the user has run this command before.
	// Print that revision instead of proposing another.
	if a := c.WaitingRevision(); a != nil && len(Source{File: file}.changesTo(c.Chain(), *a.Next)) == 0 {
		return PrintProposed(c, Revision{before: c.Chain(), doc: a.Next, proof: a.Proof})
	}

	s, err := ReadSource(SourcePath(c.Env, flags.Path))
	isNamed := flags.Path != ""
	if err != nil && isNamed {
		return err
	}
	editsFile := s.HasHostLabels && (isNamed || s.canCatchUp(base))
	if !editsFile {
		return Propose(ctx, c, base, file, RevisionFlags{SignFlags: flags.SignFlags, IsEdit: true})
	}

	outcome, err := editInTurn(ctx, c, flags, func(e *policyfile.Editor, _ *policy.Document) error {
		// Give up if another revision was published meanwhile, because it may have relabelled the same hosts.
		if c.Chain().Ref() != base.Ref() {
			return lostRace(c, base, true)
		}
		e.SetHostLabels(base.Current(), next)
		return nil
	})
	if err != nil {
		return err
	}
	return outcome.Print(c.Env)
}

// Relabel is a callback that returns a copy of the given policy with changed host labels. It returns nil if there is no
// change to sign.
type Relabel func(*policy.Document) (*policy.Document, error)
