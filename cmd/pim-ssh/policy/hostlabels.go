package policy

import (
	"context"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hosts"
)

// ProposeLabels is a hosts.Proposer. It also edits a policy.yaml that lists host_labels, which would otherwise undo the
// change when it is next proposed.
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
	// If the same change is already waiting, the user is repeating the command.
	if a := c.WaitingRevision(); a != nil && len(source{File: file}.changesTo(c.Chain(), *a.Next)) == 0 {
		return printProposed(c, revision{before: c.Chain(), doc: a.Next, proof: a.Proof})
	}

	s, err := readSource(sourcePath(c.Env, flags.Path))
	isNamed := flags.Path != ""
	if err != nil && isNamed {
		return err
	}
	editsFile := s.HasHostLabels && (isNamed || s.canCatchUp(base))
	if !editsFile {
		file.Lifetime = keptTerm(ctx, c)
		return propose(ctx, c, base, file, signFlags{SignFlags: flags.SignFlags, isEdit: true})
	}

	outcome, err := editInTurn(ctx, c, flags, func(e *policyfile.Editor, _ *policy.Document) error {
		if c.Chain().Ref() != base.Ref() { // the newer revision may have relabelled the same hosts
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
