package cluster

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"filippo.io/age"

	"pim-ssh/broker/auditlog/backup"
	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// series writes incremental backups to a directory. Each run adds one file, called a part. A series is a full backup
// and the parts that follow it.
type series struct {
	env  *cli.Env
	dir  *backup.Directory
	keys []age.Recipient
	to   []string // the encryption keys in text form, as given with --to
}

// partPlan describes the next file of an incremental backup: which series it belongs to, and where its events start.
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
		if from, err = r.ArchiveSnapshot(); err != nil {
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

// write adds one file to an incremental backup, with the events since the previous file. While writing, it verifies all
// events after the state snapshot "from", and passes each to the "also" callback.
func (s series) write(r brokerAuditLog, plan *partPlan, from *carryover.Snapshot, also func(verifylog.Event, []byte) error) error {
	head := backup.Head{Signed: r.Signed.Text, After: plan.after}
	if plan.after.Size == 0 {
		head.From = from
		plan.Archived = from.Size()
	}

	return s.dir.Add(&plan.Series, head, s.keys, func(out *backup.Writer) error {
		filing := backup.SnapshotSignature{Of: head.From}
		found, err := r.verify(from, func(e verifylog.Event, leaf []byte) error {
			if err := also(e, leaf); err != nil || e.Index < plan.after.Size {
				return err
			}
			filing.See(leaf)
			return out.Add(leaf)
		})
		plan.Epoch = found.Epoch
		// A higher epoch means that the cluster has been restored since the last backup. That explains why earlier
		// backups have events that the brokers lack, so stop listing them as contradictions.
		if found.Epoch > s.dir.Newest.Epoch {
			plan.Contradicts = nil
		}
		return cmp.Or(err, filing.Check(found.Chain))
	})
}

// plan decides whether to continue the newest incremental backup, or to start a new series with a full backup.
//
// It also modifies r.checks, so that the audit log is compared with the end of the previous backup. Verification then
// fails if the log has lost any events that were backed up, unless a restore explains the loss.
func (s series) plan(r *brokerAuditLog) (partPlan, error) {
	newest := s.dir.Newest
	next := partPlan{Series: s.dir.Begin()}
	next.Deployment = r.checks.Pinned.Deployment()
	next.To = lists.SortedSet(s.to)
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

	switch err := logtree.Extends(r.Source, end.LogHead, r.Signed.LogHead); {
	case logtree.LacksEvents(err):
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

	// The new full backup makes the earlier series redundant. Mark them so only if the new series number directly
	// follows the previous one. If a number was skipped, the directory has other backup files in between, whose content
	// is unknown.
	if next.Number == newest.Number+1 {
		next.Replaces = newest.Replaces
	}
	return next, nil
}
