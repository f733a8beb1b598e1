package reader

import (
	"cmp"
	"context"
	"fmt"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/auditor/archive"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

// This file has the code that reads the audit log for the command pim-ssh audit archive. An operator runs that command
// to copy the oldest events to the archive.

// Dropped returns the largest number of events that any broker has dropped.
func (l *Logs) Dropped() (most uint64) {
	for _, r := range l.All {
		most = max(most, r.dropped.Size)
	}
	return most
}

// ToArchive chooses the broker's log from which to copy events into the archive. If the archive has events that are not
// in that log, it returns an error of type archive.Damage.
func (l *Logs) ToArchive(a *archive.Archive) (Log, error) {
	r := l.longest()
	if r.Err != nil {
		return r, failed(verifyHint, "the audit log of %s: %v", r.Name, r.Err)
	}
	return r, checkBelongs(a, r, false)
}

// LeastDropped returns the log that has dropped the fewest events. It considers only logs that reach the given size and
// agree with the longest log.
func (l *Logs) LeastDropped(size uint64) Log {
	newest := l.longest()
	least := newest
	for _, r := range l.reaching(size) {
		if r.First() < least.First() && logtree.Extends(newest.Source, r.Signed.LogHead, newest.Signed.LogHead) == nil {
			least = r
		}
	}
	return least
}

// ChooseEnds divides the unarchived events, up to the time "latest", into new archive periods. It returns the log's
// size at the end of each period.
//
// It also verifies the unarchived part of the log. It skips that if not even one full bundle of events is old enough to
// archive.
func (l *Logs) ChooseEnds(ctx context.Context, a *archive.Archive, r Log, latest statement.Time) ([]uint64, error) {
	newest := a.Newest()
	if newest.Size+logtree.Width > r.Signed.Size {
		return nil, nil
	}
	events := Selection{auditLog: &tiles.Reader{Source: r.Source, Head: r.Signed.LogHead}}
	e, err := events.event(newest.Size + logtree.Width - 1)
	// Stop if the first bundle is too recent to archive. But continue if it is dated in the future, because such a date
	// comes from a wrong clock before a restore.
	if err != nil || (e.Head().At > latest && e.Head().At <= l.config.clock()) {
		return nil, err
	}

	checks := l.Checks(r)
	ends := archive.NewEnds(newest.Size, latest)
	if checks.From, err = a.Snapshot(ctx, newest); err != nil {
		return nil, err
	}

	progress := l.config.Progress("verifying the audit log", r.Signed.Size-newest.Size)
	defer progress.Done()
	checks.Source = withProgress(r.Source, progress)
	checks.IgnoreHosts = true
	found, err := verifylog.Verify(checks, ends.Add)
	if err != nil {
		return nil, failed(verifyHint, "nothing was archived: the audit log of %s failed verification: %v", r.Name, err)
	}
	return ends.Sizes, l.Save(r.Signed, found.Epoch)
}

// AppendPeriod archives a log's events up to size, which must come from ChooseEnds.
func (l *Logs) AppendPeriod(ctx context.Context, a *archive.Archive, r Log, size uint64) error {
	before := a.Newest()
	progress := l.config.Progress(fmt.Sprintf("writing period %d", before.Number+1), size-before.Size)
	defer progress.Done()
	return a.Append(ctx, withProgress(r.Source, progress), r.Signed, size)
}

// AppendLost marks events as lost if the log has dropped them and the archive does not have them.
func (l *Logs) AppendLost(ctx context.Context, a *archive.Archive, r Log) error {
	from, err := r.ArchiveSnapshot()
	if err != nil {
		return err
	}
	l.config.Warn("marking the events %d to %d as lost", a.Newest().Size, from.Size()-1)
	return a.AppendLost(ctx, r.Source, r.Signed, from)
}

// VerifyUndropped verifies the newest part of the archive: the events that have been copied there, but that the broker
// has not yet deleted from its own log.
func (l *Logs) VerifyUndropped(ctx context.Context, a *archive.Archive, r Log) error {
	after := a.Within(r.dropped.Size)
	if after.Statement(r.dropped.Head) != r.dropped.Archive {
		after = archive.Period{} // no operator has signed this period's snapshot, so verify from the start
	}
	return cmp.Or(a.CheckAgrees(r.Source, r.Signed.LogHead),
		verifyPeriods(ctx, l.config, a, after, func(archive.Period, verifylog.Verified) {}))
}
