package policy

import (
	"context"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hosts"
)

// ProposeLabels proposes the revision that pim-ssh host label has made. It also edits a policy.yaml that lists
// host_labels, which would otherwise undo the change when it is next proposed.
func ProposeLabels(ctx context.Context, c *cli.Connection, next policy.Document, flags EditFlags) error {
	file := policyfile.File{Document: next, HasHostLabels: true}
	if a := c.WaitingRevision(); a != nil && len(source{File: file}.changesTo(c.Chain(), *a.Next)) == 0 { // a repetition
		return printProposed(c, revision{before: c.Chain(), doc: a.Next, proof: a.Proof})
	}
	s, err := readSource(sourcePath(c.Env, flags.Path))
	isNamed := flags.Path != ""
	if err != nil && isNamed {
		return err
	}
	if s.HasHostLabels && (isNamed || s.isInForce(c.Chain())) {
		before := c.Policy() // Edit may fetch a newer revision, whose changes to other hosts must stay
		return ProposeEdit(ctx, c, flags, func(e *policyfile.Editor, _ *policy.Document) error {
			e.SetHostLabels(before, &next)
			return nil
		})
	}
	file.Lifetime = keptTerm(ctx, c)
	return propose(ctx, c, file, signFlags{SignFlags: flags.SignFlags, isEdit: true})
}

// readLabelEffects adds to a revision what its signer must know about the hosts whose labels it changes.
func (j joined) readLabelEffects(ctx context.Context, r *revision) {
	r.labelEffects = hosts.ReadLabelEffects(ctx, j.connection(), r.before.Current(), r.doc)
}
