package auditlog

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditor/archive"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// archiveJSON is the result of audit archive.
type archiveJSON struct {
	Archive string         `json:"archive"`
	Events  uint64         `json:"events"` // total number of events in the archive
	Until   statement.Time `json:"until,omitzero"`
	Periods int            `json:"periods"`
	Added   uint64         `json:"added"`   // events added by this run
	Dropped uint64         `json:"dropped"` // how many archived events the brokers are allowed to delete
}

// ArchiveRun is one run of audit archive.
type ArchiveRun struct {
	*cli.Connection
	latest       statement.Time // only events up to this time may be archived
	DeclaresLost bool
	config       reader.Config
	logs         *reader.Logs
	auditLog     reader.Log // the broker's audit log that events are copied from
	archive      *archive.Archive
	result       archiveJSON
}

// NewArchiveRun prepares to archive the events that are older than the policy keeps on the brokers. If before is not
// zero, only events before that time are archived. It fails if the policy has no archive, or if drop is set and the
// archive is not at the policy's location.
func NewArchiveRun(c *cli.Connection, before statement.Time, drop bool) (*ArchiveRun, error) {
	config, err := ReaderConfig(c)
	if err != nil {
		return nil, err
	}

	doc := c.Policy()
	switch {
	case doc.Archive == nil:
		return nil, cli.Denied("add archive: {at: LOCATION} to policy.yaml, and have the stewards sign it", "the policy does not define an archive")
	case drop && config.ArchiveLocation() != doc.Archive.At:
		return nil, cli.Denied("omit --archive, or have the stewards set that location in the policy",
			"brokers drop only events that are archived in %s, where auditors will look for them", doc.Archive.At)
	}

	run := &ArchiveRun{Connection: c, config: config, latest: c.Clock().Add(-doc.Archive.Keep), result: archiveJSON{Archive: config.ArchiveLocation()}}
	if before != 0 {
		run.latest = min(run.latest, before-1)
	}
	return run, nil
}

// Do copies the events to the archive, and prints the result. If drop is set, it also asks the brokers to drop them.
func (r *ArchiveRun) Do(ctx context.Context, drop bool) error {
	if err := r.open(ctx); err != nil {
		return err
	}

	first := r.archive.Newest().Size
	ends, err := r.logs.ChooseEnds(ctx, r.archive, r.auditLog, r.latest)
	if err != nil {
		return err
	}
	for _, size := range ends {
		if size <= r.archive.Newest().Size { // a concurrent run has already archived this period
			continue
		}
		err := r.logs.AppendPeriod(ctx, r.archive, r.auditLog, size)
		if drop && errors.Is(err, fs.ErrPermission) && r.Policy().HasBackupJob() {
			r.Term.Warn("you cannot write to the archive, so only what the backup job has copied can be dropped")
			break
		}
		if err != nil {
			return err
		}
		p := r.archive.Newest()
		r.Term.Info("period %d: wrote and checked events %d to %d, up to %s", p.Number, p.First, p.Size-1, r.Instant(p.Until))
	}

	// Check that the archive now has every event that any broker has deleted. If the archive lacked some at the start,
	// the loop above was copying them from another broker (see closeGap), but may have stopped too early.
	if err := r.archive.CheckHas(r.result.Dropped); err != nil {
		return err
	}
	r.result.Added = r.archive.Newest().Size - first
	if drop {
		if err := r.drop(ctx); err != nil {
			return err
		}
	}
	return r.print(drop)
}

// open opens the archive, and then the brokers' audit logs. In the opposite order, the archive could grow in between,
// and contain events that are newer than the logs as they were opened.
func (r *ArchiveRun) open(ctx context.Context) (err error) {
	if r.archive, err = r.config.OpenArchive(ctx); err != nil {
		return err
	}

	if r.logs, err = reader.Connect(ctx, r.config, r.Client); err == nil {
		err = r.logs.AwaitNewest(ctx)
	}
	if err != nil {
		return err
	}

	r.result.Dropped = r.logs.Dropped()
	// If the archive seems to lack events that brokers have deleted, reload the archive. A concurrent run of this
	// command may have archived those events since the archive was opened above.
	if r.archive.CheckHas(r.result.Dropped) != nil {
		if r.archive, err = r.config.OpenArchive(ctx); err != nil {
			return err
		}
	}

	if r.auditLog, err = r.logs.ToArchive(r.archive); err != nil {
		return err
	}
	return r.closeGap(ctx)
}

// closeGap tries to recover events that are missing from the archive, although a broker has already deleted its copy.
// Another broker may still have them, so closeGap makes this run copy from the broker that has deleted the fewest
// events. If that broker lacks some too, closeGap fails unless --declare-lost was given.
func (r *ArchiveRun) closeGap(ctx context.Context) error {
	if r.archive.CheckHas(r.result.Dropped) == nil {
		return nil
	}

	r.auditLog = r.logs.LeastDropped(r.result.Dropped)
	if r.auditLog.First() < r.result.Dropped {
		r.Term.Warn("the archive lacks events that brokers have dropped; %s still has the events from %d onwards", r.auditLog.Name, r.auditLog.First())
	}
	lacking := r.archive.CheckHas(r.auditLog.First())
	if lacking == nil {
		return nil
	}

	if !r.DeclaresLost {
		return cli.Invalid("mount the archive, or restore the missing periods from a copy; if there is no copy: "+
			"pim-ssh audit archive --declare-lost",
			"the archive %s: %v", r.result.Archive, lacking)
	}
	return r.logs.AppendLost(ctx, r.archive, r.auditLog)
}

// drop signs a message that lets brokers delete their copies of archived events. The archive is divided into periods,
// and the message covers all periods that ended at or before r.latest.
//
// Before signing, drop fully verifies the archived events that brokers are about to delete. For older events, which
// brokers have already deleted, it checks only that the archive's files exist.
func (r *ArchiveRun) drop(ctx context.Context) error {
	periods := slices.DeleteFunc(r.archive.Periods(), func(p archive.Period) bool {
		return p.Until > r.latest || p.Size > r.auditLog.Signed.Size
	})
	if len(periods) == 0 {
		return nil
	}

	p := periods[len(periods)-1]
	if err := r.archive.CheckPresent(ctx); err != nil || p.Size <= r.result.Dropped {
		return err
	}
	if err := r.logs.VerifyUndropped(ctx, r.archive, r.auditLog); err != nil {
		return err
	}

	r.result.Dropped = p.Size
	if isFiled, err := r.isFiled(ctx, p); isFiled || err != nil {
		return err
	}
	head, err := r.Head(statement.KindArchive, client.FilingLife)
	if err == nil {
		_, err = r.Submit(ctx, p.Statement(head))
	}
	return err
}

// isFiled reports whether the brokers already have the signed message that lets them delete the events of period p. If
// so, the user does not have to sign it again.
func (r *ArchiveRun) isFiled(ctx context.Context, p archive.Period) (bool, error) {
	shown, err := r.Connection.Read(ctx, (*api.Client).Archived)
	if err != nil || shown.Newest == nil {
		return false, err
	}
	newest, err := carryover.OpenStatement(*shown.Newest, r.Chain())
	return err == nil && newest == p.Statement(newest.Head), nil
}

// AddHint adds a hint with the next step to an error from the archive.
func (r *ArchiveRun) AddHint(err error) error {
	at := r.result.Archive
	switch {
	case err == nil || broker.KindOf(err) != "":
		return err
	case errors.Is(err, archive.ErrForeign):
		return broker.Refusef(broker.Conflict, "give each deployment its own directory or prefix", "the archive %s: %v", at, err)
	case errors.Is(err, logtree.ErrForked) || errors.Is(err, archive.ErrTaken):
		return broker.Refusef(broker.Conflict, r.newPlaceHint(), "the archive %s contains a different audit log from "+
			"the brokers': %v", at, err)
	case errors.As(err, new(archive.Damage)):
		return cli.Invalid("ask an auditor to run pim-ssh audit verify, which lists every damaged file, and restore "+
			"those files from a copy",
			"no more events were dropped: the archive %s: %v", at, err)
	}
	return cli.Invalid("fix the problem and run the command again; no more events were dropped", "the archive %s: %v", at, err)
}

func (r *ArchiveRun) newPlaceHint() string {
	if r.result.Dropped == 0 {
		return "keep this archive as evidence, and set a new, empty archive location in the policy"
	}
	number := r.archive.Within(r.result.Dropped).Number
	return fmt.Sprintf("keep this archive as evidence, and set a new archive location in the policy; copy to it the "+
		"manifests up to %s, their folders in span/, and the files listed in each folder's SHA256SUMS", archive.ManifestName(number))
}

func (r *ArchiveRun) print(drop bool) error {
	newest := r.archive.Newest()
	r.result.Events = newest.Size
	r.result.Until = newest.Until
	r.result.Periods = newest.Number
	if r.JSON() {
		return r.Term.JSON(r.result)
	}

	if r.result.Added == 0 {
		none := "no events are old enough to archive"
		// If the archive already has events, say "no more events". Plain "no events" would be confusing, because this
		// run may have just let the brokers delete archived events.
		if newest.Size > 0 {
			none = "no more events are old enough to archive"
		}
		r.Term.Info("%s: a period requires at least %d events from before %s", none, logtree.Width, r.Instant(r.latest+1))
	}

	r.Term.Result("%s: %d events in %s", r.result.Archive, newest.Size, text.Count(newest.Number, "period"))
	if r.result.Dropped > 0 {
		r.Term.Info("brokers may now drop the first %d events; pim-ssh cluster status shows each broker's progress", r.result.Dropped)
	}
	if drop && r.result.Dropped < newest.Size {
		r.Term.Info("brokers keep the events from %d onwards, which are too recent to drop", r.result.Dropped)
	} else if r.result.Dropped < newest.Size {
		r.Term.Info("brokers keep the events from %d onwards until you run: pim-ssh audit archive --drop", r.result.Dropped)
	}
	return nil
}
