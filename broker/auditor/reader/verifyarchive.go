package reader

import (
	"context"
	"errors"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/auditor/archive"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/protocol/verdict"
)

// verifiedPeriods holds the archive's periods that passed verification.
type verifiedPeriods struct {
	archive *archive.Archive // nil if no archive was read
	// Running totals of the verification results, keyed by the log's size at the end of each period. The totals restart
	// at zero after a period whose events were lost.
	upTo map[uint64]verifylog.Verified
}

// Damaged is one file of the archive that is altered, truncated or missing.
type Damaged struct {
	File string `json:"file"`
	Why  string `json:"why"`
}

// verifyArchive verifies the archive and passes the result to take. If the policy's archive is unreachable but the
// brokers still have all events, it only warns.
func (l *Logs) verifyArchive(ctx context.Context, take func(Result) error) (verifiedPeriods, []error) {
	c := l.config
	at := l.config.ArchiveLocation()
	dropped := l.Dropped()
	a, err := c.OpenArchive(ctx)
	var damage archive.Damage
	if !errors.As(err, &damage) && err != nil {
		if dropped == 0 && c.Archive == "" {
			c.Warn("the archive %s was not verified: %v; the brokers still have every event", at, err)
			return verifiedPeriods{}, nil
		}
		return verifiedPeriods{}, []error{broker.Refusef(broker.Invalid, "specify a copy of it with --archive, or verify the rest with "+
			"--without-archive",
			"cannot read the archive %s: %v", at, err)}
	}

	sound := verifiedPeriods{a, map[uint64]verifylog.Verified{}}
	sum := verifylog.Verified{}
	err = verifyPeriods(ctx, c, a, archive.Period{}, func(p archive.Period, found verifylog.Verified) {
		sum = addVerified(sum, found)
		if p.Lost {
			sum = found
		}
		sound.upTo[p.Size] = sum
	})
	if len(damage) == 0 && err == nil {
		err = checkBelongs(a, l.longest(), l.client == nil)
	}

	var more, lacking archive.Damage
	if !errors.As(err, &more) && err != nil {
		return sound, []error{broker.Refusef(broker.Invalid, "fix the problem and run the command again", "cannot read the archive %s: %v", at, err)}
	}
	if errors.As(a.CheckHas(dropped), &lacking) && !slices.ContainsFunc(damage, func(f *tiles.Fault) bool { return f.Where >= lacking[0].Where }) {
		more = append(more, lacking...)
	}
	damage = append(damage, more...)
	if len(damage) == 0 {
		warnOfUnfinished(ctx, c, a)
	}

	result, problems := archiveResult(at, a.Newest(), sum, damage)
	// In an archived report, a host says that it saw a log that differs from this one. A later restore from backup
	// could explain that, so also get the restores from the part of the log that is not archived yet.
	if sum.CheckHosts() != nil {
		x := verifier{Logs: l, archived: sound}
		if live, err := x.verify(ctx, l.longest()); err == nil {
			sum.Epochs = live.Epochs
		}
	}
	if err := sum.CheckHosts(); err != nil && result.Sound {
		result.Sound = false
		result.Verdict = failure("", err)
		result.blame(err)
		problems = append(problems, failed("tell the stewards", "the archive %s: %v", at, err))
	}
	return sound, append(problems, take(result))
}

// verifyPeriods is Archive.Verify with a progress bar.
func verifyPeriods(ctx context.Context, c Config, a *archive.Archive, after archive.Period,
	each func(archive.Period, verifylog.Verified)) error {
	progress := c.Progress("verifying the archive", a.Newest().Size-after.Size)
	defer progress.Done()
	return a.Verify(ctx, after, c.clock(), func(p archive.Period, found verifylog.Verified) {
		progress.Add(int(p.Size - p.First))
		each(p, found)
	})
}

func warnOfUnfinished(ctx context.Context, c Config, a *archive.Archive) {
	// The error is ignored, because this is only a warning and all other reads of the archive have succeeded.
	if is, _ := a.HasUnfinished(ctx); is {
		c.Warn("the archive has a period whose %s is missing or still being written; the brokers still have its "+
			"events, and pim-ssh audit archive will write it", archive.ManifestName(a.Newest().Number+1))
	}
}

// checkBelongs checks that every archived event is also in the log r. If not, it returns an error of type
// archive.Damage. A local copy of a log (isCopy) is allowed to end before the archive does.
func checkBelongs(a *archive.Archive, r Log, isCopy bool) error {
	if r.Err != nil {
		return nil // the log's own verdict reports this error
	}
	err := a.CheckAgrees(r.Source, r.Signed.LogHead)
	if errors.Is(err, logtree.ErrForked) || (!isCopy && r.Signed.Size < a.Newest().Size) {
		for _, p := range a.Periods() {
			if logtree.Extends(r.Source, p.LogHead, r.Signed.LogHead) != nil {
				return archive.Damage{{Where: archive.ManifestName(p.Number), Index: tiles.NoIndex, Err: logtree.ErrForked,
					Why: "this period is not in the audit log of " + r.Name + ", which was restored from an older " +
						"backup or rewritten"}}
			}
		}
	}
	return nil
}

// addVerified adds up the verification results of two consecutive parts of the log, such as two archive periods.
func addVerified(before, next verifylog.Verified) verifylog.Verified {
	next.Events += before.Events
	next.Statements += before.Statements
	next.Grants += before.Grants
	next.Refused += before.Refused
	next.ByPasskey += before.ByPasskey
	return verifylog.Verified{Counts: next.Counts, Complaints: slices.Concat(before.Complaints, next.Complaints),
		Disputes: slices.Concat(before.Disputes, next.Disputes), Epoch: next.Epoch, Epochs: next.Epochs}
}

func archiveResult(at string, newest archive.Period, sum verifylog.Verified, damage archive.Damage) (v Result, problems []error) {
	v = Result{Record: at, IsArchive: true, Sound: len(damage) == 0, Events: newest.Size, Root: newest.Root, Periods: newest.Number,
		Verdict: verdict.Of()}
	v.count(sum)
	for _, fault := range damage {
		v.Damaged = append(v.Damaged, Damaged{fault.Where, fault.Why})
		v.Verdict = v.Verdict.And(failure("", fault))
		problems = append(problems, failed("restore these files from a copy of the archive, and tell the stewards",
			"the archive %s: %v", v.Record, fault))
	}
	if len(damage) > 0 {
		v.blame(damage[0])
	}
	return v, problems
}

// before returns the archive snapshot at which the verification of a broker's log should start. It also returns the
// result of verifying the archived events up to that snapshot, which is zero if they were not verified.
func (s verifiedPeriods) before(ctx context.Context, r Log) (*carryover.Snapshot, verifylog.Verified, error) {
	if s.archive != nil && s.archive.CheckHas(r.dropped.Size) == nil {
		p := s.archive.Within(r.dropped.Size)
		if sum, isSound := s.upTo[p.Size]; isSound && !errors.Is(logtree.Extends(r.Source, p.LogHead, r.Signed.LogHead), logtree.ErrForked) {
			if r.dropped.fetchSnapshot != nil && p.Size == r.dropped.Size && p.Statement(r.dropped.Head) != r.dropped.Archive {
				return nil, sum, errors.New("the broker's archive snapshot does not match the archived events")
			}
			from, err := s.archive.Snapshot(ctx, p)
			return from, sum, err
		}
	}
	from, err := r.ArchiveSnapshot()
	return from, verifylog.Verified{}, err
}
