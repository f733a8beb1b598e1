package reader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Result is the result of verifying one log, or the archive. Its JSON is a released format.
type Result struct {
	Record     string                `json:"record"` // the name of the broker or directory that the log was read from
	Sound      bool                  `json:"sound"`
	Events     uint64                `json:"events"` // the number of events that the checkpoint covers
	Root       statement.Hash        `json:"root"`
	SignedBy   statement.BrokerName  `json:"signed_by"`
	Statements uint64                `json:"statements"`
	Grants     uint64                `json:"grants"`
	Refused    uint64                `json:"refused"`
	ByPasskey  uint64                `json:"by_passkey,omitzero"` // how many of Statements a passkey signed
	Complaints []verifylog.Complaint `json:"told"`                // hosts that reported a contradictory audit log
	Epoch      uint64                `json:"epoch"`               // the log's latest epoch; 0 if it was never restored
	Epochs     []verifylog.Restored  `json:"epochs"`
	Where      string                `json:"where"` // the file with the first problem, or ""
	Event      *uint64               `json:"event"` // the event with the first problem, or null
	Why        string                `json:"why"`

	From uint64 `json:"from,omitzero"` // the index of the first event that was verified
	// This result is for the archive instead of a broker's log. The Record field then has the archive's location.
	IsArchive bool      `json:"archive,omitzero"`
	Damaged   []Damaged `json:"damaged,omitempty"`
	Periods   int       `json:"-"` // the number of periods in the archive

	Verdict verdict.Verdict `json:"verdict"` // the Sound field is false only if this verdict is "failed"
}

func (v *Result) count(found verifylog.Verified) {
	v.Statements = found.Statements
	v.Grants = found.Grants
	v.Refused = found.Refused
	v.Complaints = found.Complaints
	v.Epoch = found.Epoch
	v.Epochs = found.Epochs
	v.ByPasskey = found.ByPasskey
}

func (v *Result) blame(err error) {
	v.Why = err.Error()
	if wrong, ok := errors.AsType[*tiles.Fault](err); ok {
		v.Where = wrong.Where
		v.Why = wrong.Why
		if wrong.Index != tiles.NoIndex {
			v.Event = &wrong.Index
		}
	}
}

// Verify replays the archive and every log from the first event. It compares each log with the other brokers'
// checkpoints, the saved checkpoints, and the checkpoints that hosts saw. The callback gets each result as soon as it
// is ready. Verify saves the checkpoints of the logs that pass, and returns the joined errors of the logs that fail.
func (l *Logs) Verify(ctx context.Context, withoutArchive bool, take func(Result) error) error {
	// Wait for all brokers, because each publishes its checkpoints independently.
	l.await(ctx, publishTimeout, l.newestSaved().Size, len(l.All))
	// Wait for a majority only if the brokers' logs agree. If they do not, the loop below reports that for the log
	// concerned.
	if r := l.longest(); r.Err == nil && l.compareBrokers(r) == nil {
		l.confirm(ctx, r)
	}

	var problems []error
	x := verifier{Logs: l}
	if l.config.ArchiveLocation() != "" && !withoutArchive {
		x.archived, problems = l.verifyArchive(ctx, take)
	}

	var outage error
	for _, r := range l.All {
		result, err := x.verify(ctx, r)
		if broker.KindOf(err) == broker.Unavailable {
			outage = err
			continue
		}
		if err == nil {
			err = l.Save(r.Signed, result.Epoch)
		}
		if err != nil {
			problems = append(problems, err)
		}
		if errors.Is(err, event.ErrUnknownVersion) {
			continue // this release is too old to give a verdict on the log
		}
		if err := take(result); err != nil {
			return err
		}
	}
	return errors.Join(append(problems, outage)...) // the first error decides the exit code
}

// verifier verifies the brokers' logs one after another.
type verifier struct {
	*Logs
	archived verifiedPeriods

	last     verifylog.Verified // the result for the previous log
	lastFrom statement.Hash     // hash of the archive snapshot from which the previous log was verified
}

// verify verifies one log, and stops at the first problem.
func (x *verifier) verify(ctx context.Context, r Log) (Result, error) {
	v := Result{Record: r.Name, Events: r.Signed.Size, Root: r.Signed.Root, SignedBy: r.Signed.Broker}
	err := r.Err
	if err == nil {
		err = x.replay(ctx, r, &v)
	}

	v.Sound = err == nil
	v.Verdict = x.Verdict()
	if v.Sound {
		if v.From > 0 {
			v.Verdict = v.Verdict.And(verdict.Of(verdict.Reason{State: verdict.Incomplete, Code: EventsNotChecked,
				Text: fmt.Sprintf("the archived events before event %d were not checked", v.From)}))
		}
		return v, nil
	}

	isUnread := errors.Is(err, event.ErrUnknownVersion) || broker.KindOf(replayError(r, err)) == broker.Unavailable
	isDamaged := strings.Contains(err.Error(), tiles.BeingRepaired)
	// If the broker was unavailable or its log is too new for this release, return an error instead of a "failed"
	// verdict. But the verdict is still "failed" if the broker says that its log is damaged, or if its checkpoint
	// contradicts another broker's.
	if isUnread && !isDamaged && x.compareBrokers(r) == nil {
		return v, replayError(r, err)
	}

	v.blame(err)
	v.Verdict = failure(string(r.Signed.Broker), err).And(v.Verdict)
	hint := "save a copy of this audit log, and send it to the stewards with this message"
	// Suggest a restore only if no other broker has more events or different events.
	if logtree.LacksEvents(err) && r.Signed.Size == x.longest().Signed.Size && x.compareBrokers(r) == nil {
		hint += "; " + logtree.HintSnapshot
	}
	return v, failed(hint, "the audit log of %s: %v", r.Name, err)
}

func (x *verifier) replay(ctx context.Context, r Log, v *Result) error {
	from, before, err := x.archived.before(ctx, r)
	if err != nil {
		return err
	}
	if hash := statement.HashOf(from.Bytes()); hash != x.lastFrom {
		x.last = verifylog.Verified{}
		x.lastFrom = hash
	}

	progress := x.config.Progress("verifying the audit log of "+r.Name, r.Signed.Size-from.Size())
	defer progress.Done()
	checks := x.Checks(r)
	if r.api != nil {
		checks.Source = tiles.Prefetch(r.Source, r.api.Record(ctx), r.Signed.Size)
	}
	checks.Source = withProgress(checks.Source, progress)
	checks.From = from
	checks.Earlier = x.last
	x.last, err = verifylog.Verify(checks, nil)

	v.From = from.Size() - before.Events
	whole := addVerified(before, x.last)
	v.count(whole)
	return cmp.Or(err, whole.CheckHosts())
}

// DescribeRestore returns a sentence for display that describes a restore from backup. It names the operator who made
// the restore, since that operator alone could have used it to remove events from the log.
func DescribeRestore(r verifylog.Restored) string {
	text := fmt.Sprintf("restore %d, at event %d: %s restored the brokers from a backup: %s", r.Epoch, r.Index, r.Person, r.Why)
	if r.Despite != "" {
		text += "; events logged after that backup are missing: " + r.Despite
	}
	return text
}
