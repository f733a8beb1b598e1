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

// series writes incremental backups to a directory, one part for each run.
type series struct {
	env  *cli.Env
	dir  *backup.Directory
	keys []age.Recipient
	to   []string // the encryption keys in text form, as given with --to
}

// partPlan describes the next part to write.
type partPlan struct {
	backup.Series
	after statement.LogHead // where the previous part ends; zero if this part starts a new series
	why   string            // why this backup starts a new series instead of continuing the existing one
}

// add backs up the events of an audit log that the directory does not have yet.
func (s series) add(r brokerAuditLog) (backupJSON, error) {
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

// write adds one file to an incremental backup, with the events since the previous file. It verifies the events as it
// goes, starting from the given state snapshot.
func (s series) write(r brokerAuditLog, plan *partPlan, from *carryover.Carryover, also func(verifylog.Event, []byte) error) error {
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
		// A newer epoch means that the cluster was restored, which resolves conflicts with earlier backups.
		if found.Epoch > s.dir.Newest.Epoch {
			plan.Contradicts = nil
		}
		return cmp.Or(err, filing.Check(found.Chain))
	})
}

// plan decides whether to add to the newest series of incremental backups, or to start a new series with a full backup.
//
// It also adds the previous backup's checkpoint to r.checks. Verification then fails if the audit log has lost events
// since that backup, unless a restore explains the loss.
func (s series) plan(r *brokerAuditLog) (partPlan, error) {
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

	// Mark the older series as redundant, but only if the series numbers are consecutive. A skipped number means that
	// the directory has other backup files, whose content is unknown.
	if next.Number == newest.Number+1 {
		next.Replaces = newest.Replaces
	}
	return next, nil
}
