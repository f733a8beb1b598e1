package cluster

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"filippo.io/age"

	"pim-ssh/broker/audit"
	"pim-ssh/broker/audit/archive/carryover"
	"pim-ssh/broker/audit/backup"
	"pim-ssh/broker/audit/verifylog"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// series is a directory in which each backup adds to the one before.
type series struct {
	env  *cli.Env
	dir  *backup.Directory
	keys []age.Recipient
	to   []string // the same, as they were typed
}

// partPlan is what the next part is.
type partPlan struct {
	backup.Series
	after statement.LogHead // zero: it begins a series
	why   string            // it does that although there are parts
}

// add writes what the directory lacks of a record.
func (s series) add(r brokerRecord) (backupJSON, error) {
	plan, err := s.plan(&r)
	if err != nil {
		return backupJSON{}, err
	}
	verified := verifiedState{env: s.env, of: s.dir.Path}
	from := verified.load(r, plan.after.Size)
	if from == nil {
		if from, err = r.Carryover(); err != nil {
			return backupJSON{}, err
		}
	}
	if err := verified.begin(from); err != nil {
		return backupJSON{}, err
	}
	if plan.after == r.Signed.LogHead {
		_, err = r.verify(from, verified.add)
	} else {
		err = s.write(r, &plan, from, verified.add)
	}
	if err != nil {
		return backupJSON{}, err
	}
	if err := verified.save(); err != nil {
		s.env.Term.Warn("the next backup will have to verify these events again: %v", err)
	}
	if plan.why != "" {
		s.env.Term.Warn("started series %d: %s", plan.Number, plan.why)
	}
	result := r.result(filepath.Join(s.dir.Path, plan.Last()), plan.Epoch, plan.Archived)
	added := r.Signed.Size - max(plan.after.Size, plan.Archived)
	result.Parts = len(plan.Bytes)
	result.Added = &added
	result.Unneeded = s.dir.Unneeded()
	return result, nil
}

// write verifies the record behind from, and writes the events that are new as one part.
func (s series) write(r brokerRecord, plan *partPlan, from *carryover.Carryover, also func(verifylog.Event, []byte) error) error {
	head := backup.Head{Signed: r.Signed.Text, After: plan.after}
	if plan.after.Size == 0 {
		head.From = from
		plan.Archived = from.Size()
	}
	return s.dir.Add(&plan.Series, head, s.keys, func(out *backup.Writer) error {
		filing := backup.Filing{Of: head.From}
		found, err := r.verify(from, func(e verifylog.Event, leaf []byte) error {
			if err := also(e, leaf); err != nil || e.Index < plan.after.Size {
				return err
			}
			filing.See(leaf)
			return out.Add(leaf)
		})
		plan.Epoch = found.Epoch
		if found.Epoch > s.dir.Newest.Epoch { // an operator has chosen what to restore
			plan.Contradicts = nil
		}
		return cmp.Or(err, filing.Check(found.Chain))
	})
}

// plan decides whether the newest series goes on. It adds the end of that series to what the record must agree with,
// so that a record which lacks it is noticed unless a restore says why.
func (s series) plan(r *brokerRecord) (partPlan, error) {
	newest := s.dir.Newest
	next := partPlan{Series: s.dir.Begin()}
	next.Deployment = r.checks.Pinned.Deployment()
	next.To = slices.Compact(slices.Sorted(slices.Values(s.to)))
	next.Contradicts = newest.Contradicts
	if newest.Number == 0 {
		if s.dir.Broken != nil {
			next.why = s.dir.Broken.Error()
		}
		return next, nil
	}
	if newest.Deployment != next.Deployment {
		return next, backup.ErrOtherDeployment
	}
	end, err := verifylog.OpenCheckpoint(r.checks.Pinned, []byte(newest.Checkpoint))
	if err != nil {
		next.why = fmt.Sprintf("cannot tell where series %d ends: %v", newest.Number, err)
		return next, nil
	}
	r.checks.Before = append(slices.Clone(r.checks.Before), verifylog.Seen{Signed: end, Epoch: newest.Epoch})
	switch err := audit.Extends(r.Source, end.LogHead, r.Signed.LogHead); {
	case audit.LacksEvents(err):
		next.Contradicts = append(next.Contradicts, newest.Last())
		next.why = fmt.Sprintf("the brokers were restored from a backup or a snapshot; keep series %d, which contains events that "+
			"they no longer have", newest.Number)
		return next, nil
	case err != nil:
		return next, err
	case s.dir.Broken != nil:
		next.why = s.dir.Broken.Error()
	case !slices.Equal(newest.To, next.To):
		next.why = "the encryption keys have changed"
	case r.First() > end.Size || 2*r.First() > newest.Archived+r.Signed.Size:
		next.why = fmt.Sprintf("most of series %d has been archived", newest.Number)
	default:
		return partPlan{Series: newest, after: end.LogHead}, nil
	}
	if next.Number == newest.Number+1 { // or there are parts of which nothing is known
		next.Replaces = newest.Replaces
	}
	return next, nil
}
