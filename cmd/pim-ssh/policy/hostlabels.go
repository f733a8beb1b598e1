package policy

import (
	"context"
	"maps"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hosts"
)

// ProposeLabels proposes the revision that pim-ssh host label has made. It also edits a policy.yaml that lists
// host_labels, which would otherwise undo the change when it is next proposed.
func ProposeLabels(ctx context.Context, c *cli.Connection, next policy.Document, options hosts.SignOptions) error {
	file := policyfile.File{Document: next, HasHostLabels: true}
	if a := c.WaitingRevision(); a != nil && len(source{File: file}.changesTo(c.Chain(), *a.Next)) == 0 { // a repetition
		return printProposed(c, revision{before: c.Chain(), doc: a.Next, proof: a.Proof})
	}
	if s, err := readSource(sourcePath(c.Env, "")); err == nil && s.HasHostLabels && s.isInForce(c.Chain()) {
		flags := EditFlags{Yes: options.Yes, key: options.Key, unreadable: options.AllowUnreadable}
		outcome, err := Edit(ctx, c, flags, func(e *policyfile.Editor, doc *policy.Document) error {
			e.SetHostLabels(doc, &next)
			return nil
		})
		if err != nil {
			return err
		}
		return outcome.Print(c.Env)
	}
	file.Lifetime = keptTerm(ctx, c)
	return propose(ctx, c, file, signFlags{key: options.Key, yes: options.Yes, unreadable: options.AllowUnreadable})
}

// readLabelEffects adds to a revision what its signer must know about the hosts whose labels it changes.
func (j joined) readLabelEffects(ctx context.Context, r *revision) {
	r.labelEffects = hosts.ReadLabelEffects(ctx, j.connection(), r.before.Current(), r.doc)
}

// warnOfUndoingLabels names the hosts that a revision gives labels again which any earlier revision replaced: the steward
// may have edited an old copy of policy.yaml.
func warnOfUndoingLabels(env *cli.Env, chain policy.Chain, next *policy.Document) {
	haveSame := func(a, b *policy.Document, name statement.HostName) bool {
		x, inA := a.ListedLabels(name)
		y, inB := b.ListedLabels(name)
		return inA == inB && maps.Equal(x, y)
	}
	undone := map[uint64][]statement.HostName{} // by the revision that replaced those labels
	listed := chain.Current().LabelsByHost()
	maps.Copy(listed, next.LabelsByHost())
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		if haveSame(chain.Current(), next, name) {
			continue
		}
		for revision := chain.Ref().Revision - 1; revision > 0; revision-- {
			if earlier, _ := chain.At(revision); haveSame(earlier, next, name) {
				undone[revision+1] = append(undone[revision+1], name)
				break
			}
		}
	}
	for _, revision := range slices.Sorted(maps.Keys(undone)) {
		env.Term.Warn("this undoes the change of labels in revision %d, for %s", revision, summary.Some(undone[revision], ", "))
	}
}
