package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/audit"
	"pim-ssh/broker/audit/archive"
	"pim-ssh/broker/audit/archive/carryover"
	"pim-ssh/broker/audit/replay"
	"pim-ssh/broker/audit/tiles"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

func archiveCommand(env *cli.Env) *cobra.Command {
	var before string
	var drop, declaresLost bool
	cmd := &cobra.Command{
		Use:   "archive",
		Short: "copy old events into the archive, and let brokers drop them",
		Long: "Verifies the record behind the archive, writes the events that are older than the policy's keep as\n" +
			"closed periods, and reads every file back. With --drop it then verifies in the archive all that brokers\n" +
			"still have of it, and signs that they may drop that. It is safe to repeat, also after it was killed.",
		Example: "  pim-ssh audit archive\n  pim-ssh audit archive --before 2026-01 --drop",
		Args:    cli.NoArgs("pim-ssh audit archive"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			end, err := parsePast(before, env.Clock())
			if err != nil {
				return err
			}
			run, err := newArchiveRun(cmd.Context(), env, end, drop)
			if err != nil {
				return err
			}
			run.declaresLost = declaresLost
			return run.explain(run.do(cmd.Context(), drop))
		},
	}
	cmd.Flags().StringVar(&before, "before", "", "only events before this `TIME`: 2026-01, 2026-01-15 or 400d")
	cmd.Flags().BoolVar(&drop, "drop", false, "let brokers drop what is in the archive")
	cmd.Flags().BoolVar(&declaresLost, "declare-lost", false, "go on although the archive lacks events that brokers have dropped; it says so for ever")
	AddArchiveFlag(cmd, env)
	return cmd
}

// archiveJSON is the result of audit archive.
type archiveJSON struct {
	Archive string         `json:"archive"`
	Events  uint64         `json:"events"` // in it
	Until   statement.Time `json:"until,omitzero"`
	Periods int            `json:"periods"`
	Added   uint64         `json:"added"`   // of Events, during this run
	Dropped uint64         `json:"dropped"` // how many events brokers may drop, by the newest statement
}

// archiveRun is one run of audit archive.
type archiveRun struct {
	*cli.Connection
	latest       statement.Time // of an event that may be archived
	declaresLost bool
	all          []Record
	record       Record // the one that is copied
	archive      *archive.Archive
	result       archiveJSON
}

func newArchiveRun(ctx context.Context, env *cli.Env, before statement.Time, drop bool) (*archiveRun, error) {
	c, err := env.Connect(ctx)
	if err != nil {
		return nil, err
	}
	doc := c.Policy()
	switch {
	case !doc.Operator(c.Person()):
		return nil, cli.Denied("ask one of: "+cli.List(doc.Operators), "%s is not an operator", c.Person())
	case doc.Archive == nil:
		return nil, cli.Denied("add archive: {at: PLACE} to policy.yaml, and sign it", "the policy names no archive")
	case drop && archivePlace(c) != doc.Archive.At:
		return nil, cli.Denied("leave out --archive, or have stewards name that place in the policy",
			"brokers drop only what is in %s, where auditors will look for it", doc.Archive.At)
	}
	run := &archiveRun{Connection: c, latest: c.Clock().Add(-doc.Archive.Keep), result: archiveJSON{Archive: archivePlace(c)}}
	if before != 0 {
		run.latest = min(run.latest, before-1)
	}
	return run, nil
}

func (r *archiveRun) do(ctx context.Context, drop bool) error {
	if err := r.open(ctx); err != nil {
		return err
	}
	first := r.archive.Newest().Size
	ends, err := r.chooseEnds(ctx)
	if err != nil {
		return err
	}
	for _, size := range ends {
		if size <= r.archive.Newest().Size { // another run was faster
			continue
		}
		if err := r.archive.Append(ctx, r.record.Source, r.record.Signed, size); err != nil {
			return err
		}
		p := r.archive.Newest()
		r.Term.Info("period %d: events %d to %d, until %s, written and read back", p.Number, p.First, p.Size-1, p.Until)
	}
	if err := r.archive.CheckHas(r.result.Dropped); err != nil { // closeGap counted on this run
		return err
	}
	if r.result.Added = r.archive.Newest().Size - first; drop {
		if err := r.drop(ctx); err != nil {
			return err
		}
	}
	return r.print()
}

// open reads the archive before the brokers, so that it cannot be newer than their checkpoints.
func (r *archiveRun) open(ctx context.Context) (err error) {
	if r.archive, err = openArchive(ctx, r.Connection); err != nil {
		return err
	}
	if r.all, err = BrokerRecords(ctx, r.Connection); err == nil {
		err = AwaitNewest(ctx, r.Connection, r.all)
	}
	if err != nil {
		return err
	}
	if r.record = longest(r.all); r.record.Err != nil {
		return cli.Invalid("pim-ssh audit verify", "the record of %s: %v", r.record.Name, r.record.Err)
	}
	for _, one := range r.all {
		r.result.Dropped = max(r.result.Dropped, one.dropped.Size)
	}
	if r.archive.CheckHas(r.result.Dropped) != nil { // another run may have got there meanwhile
		if r.archive, err = openArchive(ctx, r.Connection); err != nil {
			return err
		}
	}
	if err := checkBelongs(r.archive, r.record, false); err != nil {
		return err
	}
	return r.closeGap(ctx)
}

// closeGap deals with an archive that lacks events which some broker has dropped. What another one still has is copied
// from there. Only the rest can be declared lost.
func (r *archiveRun) closeGap(ctx context.Context) error {
	if r.archive.CheckHas(r.result.Dropped) == nil {
		return nil
	}
	r.record = leastDropped(r.all, r.result.Dropped)
	if r.record.First() < r.result.Dropped {
		r.Term.Warn("the archive lacks events that brokers have dropped; %s still has those from %d on", r.record.Name, r.record.First())
	}
	lacking := r.archive.CheckHas(r.record.First())
	if lacking == nil {
		return nil
	}
	if !r.declaresLost {
		return cli.Invalid("mount it, or put the missing periods back from a copy; if there is none: pim-ssh audit archive --declare-lost",
			"the archive %s: %v", r.result.Archive, lacking)
	}
	from, err := r.record.Carryover()
	if err != nil {
		return err
	}
	r.Term.Warn("declaring the events %d to %d lost", r.archive.Newest().Size, from.Size()-1)
	return r.archive.AppendLost(ctx, r.record.Source, r.record.Signed, from)
}

// leastDropped returns the record that begins earliest, of those that have a size and agree with the longest.
func leastDropped(all []Record, size uint64) Record {
	newest := longest(all)
	least := newest
	for _, r := range all {
		if r.Err == nil && r.First() < least.First() && r.Signed.Size >= size &&
			audit.Extends(newest.Source, r.Signed.LogHead, newest.Signed.LogHead) == nil {
			least = r
		}
	}
	return least
}

// chooseEnds verifies the record behind the archive, unless not even its first bundle is old enough.
func (r *archiveRun) chooseEnds(ctx context.Context) ([]uint64, error) {
	newest := r.archive.Newest()
	if newest.Size+audit.Width > r.record.Signed.Size {
		return nil, nil
	}
	events := Selection{Record: tiles.Reader{Source: r.record.Source, Head: r.record.Signed.LogHead}}
	e, err := events.Event(newest.Size + audit.Width - 1)
	if err != nil || e.Head().At > r.latest && e.Head().At <= r.Clock() { // a later time is from before a restore
		return nil, err
	}
	from, err := r.archive.Carryover(ctx, newest)
	if err != nil {
		return nil, err
	}
	saved, err := SavedCheckpoints(r.Connection)
	if err != nil {
		return nil, err
	}
	ends := archive.NewEnds(newest.Size, r.latest)
	found, err := replay.Verify(replay.Record{Source: r.record.Source, Signed: r.record.Signed, From: from,
		Others: CheckpointsBeside(r.all, r.record), Before: saved, Pinned: r.Chain(), Now: r.Clock()}, ends.Add)
	if err != nil {
		return nil, cli.Invalid("pim-ssh audit verify", "nothing was archived: the record of %s is not sound: %v", r.record.Name, err)
	}
	return ends.Sizes, SaveCheckpoint(r.Env, r.record.Signed, found.Epoch, saved)
}

// drop signs for the newest period that is old enough. What brokers would lose by that it verifies in the archive, and
// of what they have lost before it looks for every file.
func (r *archiveRun) drop(ctx context.Context) error {
	periods := slices.DeleteFunc(r.archive.Periods(), func(p archive.Period) bool {
		return p.Until > r.latest || p.Size > r.record.Signed.Size
	})
	if len(periods) == 0 {
		return nil
	}
	p := periods[len(periods)-1]
	if err := r.archive.CheckPresent(ctx); err != nil || p.Size <= r.result.Dropped {
		return err
	}
	if err := r.verifyUndropped(ctx); err != nil {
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

func (r *archiveRun) verifyUndropped(ctx context.Context) error {
	after := r.archive.Within(r.record.dropped.Size)
	if after.Statement(r.record.dropped.Head) != r.record.dropped.Archive {
		after = archive.Period{} // no operator has signed for its carryover
	}
	return cmp.Or(r.archive.CheckAgrees(r.record.Source, r.record.Signed.LogHead),
		r.archive.Verify(ctx, after, r.Clock(), func(archive.Period, replay.Verified) {}))
}

// isFiled reports whether brokers have a statement about the period, and have only not acted on it yet.
func (r *archiveRun) isFiled(ctx context.Context, p archive.Period) (bool, error) {
	brokers, err := r.API(ctx)
	if err != nil {
		return false, err
	}
	shown, err := brokers.Archived(ctx)
	if err != nil || shown.Newest == nil {
		return false, err
	}
	newest, err := carryover.OpenStatement(*shown.Newest, r.Chain())
	return err == nil && newest == p.Statement(newest.Head), nil
}

// explain gives the archive's errors their next step.
func (r *archiveRun) explain(err error) error {
	at := r.result.Archive
	switch {
	case err == nil || broker.KindOf(err) != "":
		return err
	case errors.Is(err, archive.ErrForeign):
		return broker.Refusef(broker.Conflict, "give each deployment a directory or prefix of its own", "the archive %s: %v", at, err)
	case errors.Is(err, audit.ErrForked) || errors.Is(err, archive.ErrTaken):
		return broker.Refusef(broker.Conflict, r.newPlaceHint(), "the archive %s has another record than the brokers: %v", at, err)
	case errors.As(err, new(archive.Damage)):
		return cli.Invalid("ask an auditor for pim-ssh audit verify, which names every such file; put them back from a copy",
			"nothing more is dropped: the archive %s: %v", at, err)
	}
	return cli.Invalid("the same command again once that is mended; nothing more was dropped", "the archive %s: %v", at, err)
}

func (r *archiveRun) newPlaceHint() string {
	if r.result.Dropped == 0 {
		return "keep this archive as evidence, and name a new, empty place in the policy"
	}
	number := r.archive.Within(r.result.Dropped).Number
	return fmt.Sprintf("keep this archive as evidence, and name a new place in the policy; copy there the manifests up to %s, "+
		"their folders in span/, and the files that the SHA256SUMS in those list", archive.ManifestName(number))
}

func (r *archiveRun) print() error {
	newest := r.archive.Newest()
	r.result.Events, r.result.Until, r.result.Periods = newest.Size, newest.Until, newest.Number
	if r.JSON() {
		return r.Term.JSON(r.result)
	}
	if r.result.Added == 0 {
		none := "nothing is old enough"
		if newest.Size > 0 { // this run may have dropped what an earlier one archived
			none = "nothing more is old enough to archive"
		}
		r.Term.Info("%s: a period takes at least %d events from before %s", none, audit.Width, r.latest+1)
	}
	r.Term.Result("%s: %d events in %s", r.result.Archive, newest.Size, cli.Count(newest.Number, "period"))
	if r.result.Dropped > 0 {
		r.Term.Info("brokers may drop the first %d events; pim-ssh cluster status shows how far each has", r.result.Dropped)
	}
	if r.result.Dropped < newest.Size {
		r.Term.Info("brokers keep the events from %d on until you type: pim-ssh audit archive --drop", r.result.Dropped)
	}
	return nil
}
