package policy

import (
	"context"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hosts"
)

// ProposeLabels proposes a change of host labels, and implements hosts.Proposer. If policy.yaml has a host_labels
// section, that is updated too, so that proposing the file later does not undo the change.
func ProposeLabels(ctx context.Context, c *cli.Connection, flags EditFlags, relabel hosts.Relabel) error {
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
	if a := c.WaitingRevision(); a != nil && len(source{File: file}.changesTo(c.Chain(), *a.Next)) == 0 {
		return printProposed(c, revision{before: c.Chain(), doc: a.Next, proof: a.Proof})
	}

	s, err := readSource(sourcePath(c.Env, flags.Path))
	isNamed := flags.Path != ""
	if err != nil && isNamed {
		return err
	}
	s.recall(c.Env, base)
	editsFile := s.HasHostLabels && (isNamed || s.canCatchUp(base))
	if !editsFile {
		file.Lifetime = keptTerm(ctx, c)
		return propose(ctx, c, base, file, signFlags{SignFlags: flags.SignFlags, isEdit: true})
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
