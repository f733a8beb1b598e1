package reader

import (
	"context"
	"errors"
	"strings"

	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/protocol/logtree"
)

const verifyHint = "pim-ssh audit verify"

// agreed chooses the log to read. It takes the longest log, and checks it against the other brokers' checkpoints and
// those saved by earlier audits. Length alone proves nothing, because a broker could add forged events to its own log.
func (l *Logs) agreed(ctx context.Context) (Log, error) {
	if err := l.AwaitNewest(ctx); err != nil {
		return Log{}, err
	}
	l.await(ctx, publishTimeout, l.newestSaved().Size, 1)
	r := l.longest()
	if r.Err != nil {
		return r, failed(verifyHint, "the audit log of %s: %v", r.Name, r.Err)
	}

	if err := l.compareBrokers(r); err != nil { // compare before waiting for a majority, so that a fork is reported at once
		return r, err
	}
	if len(l.reaching(r.Signed.Size)) < l.majority() {
		l.confirm(ctx, r)
		if err := l.compareBrokers(r); err != nil {
			return r, err
		}
	}
	return r, l.compareSaved(r)
}

// majority returns how many brokers must agree on the log. That is normally more than half of the brokers in the
// policy. If fewer than that have supplied a valid checkpoint, all of those must agree. Accepting fewer is safe,
// because each missing broker already makes the verdict incomplete.
func (l *Logs) majority() int {
	return min(len(l.config.Chain().Current().Brokers)/2+1, len(l.reaching(0)))
}

// confirm waits until a majority of the brokers has signed as many events as the log r has. Until then, a single broker
// could have forged the last events of r.
func (l *Logs) confirm(ctx context.Context, r Log) {
	if l.await(ctx, publishTimeout, r.Signed.Size, l.majority()) {
		return
	}
	var confirmed uint64
	for _, other := range l.reaching(0) {
		if len(l.reaching(other.Signed.Size)) >= l.majority() {
			confirmed = max(confirmed, other.Signed.Size)
		}
	}
	l.incomplete(TailUnconfirmed, r.Name, "only %s signed the events %d to %d; the other brokers have not confirmed them",
		strings.Join(names(l.reaching(r.Signed.Size)), " and "), confirmed, r.Signed.Size-1)
}

func names(logs []Log) (all []string) {
	for _, r := range logs {
		all = append(all, r.Name)
	}
	return all
}

// compareBrokers checks that r is consistent with every other broker's log: the longer one must begin with the shorter.
func (l *Logs) compareBrokers(r Log) error {
	for _, other := range l.All {
		err := other.Err
		switch {
		case err != nil:
		case other.Signed.Size > r.Signed.Size:
			err = logtree.Extends(other.Source, r.Signed.LogHead, other.Signed.LogHead)
		default:
			err = logtree.Extends(r.Source, other.Signed.LogHead, r.Signed.LogHead)
		}

		switch {
		case errors.Is(err, logtree.ErrForked) || errors.Is(err, logtree.ErrForged):
			return failed(verifyHint+"; to read one broker's log anyway, set PIM_SSH_BROKER to its address",
				"the audit logs of brokers %s and %s do not match: %v", r.Name, other.Name, err)
		case err != nil:
			l.incomplete(BrokerNotCompared, other.Name, "cannot compare the audit log with that of broker %s: %v", other.Name, err)
		}
	}
	return nil
}

// compareSaved checks that a log still contains everything that earlier audits on this computer verified, using the
// checkpoints that they saved. It uses only the checkpoints of the newest saved epoch. Those from before a restore were
// already checked when the first checkpoint after that restore was saved.
func (l *Logs) compareSaved(r Log) error {
	epoch := l.newestSaved().Epoch
	for _, seen := range l.saved {
		if seen.Epoch != epoch {
			continue
		}
		switch err := logtree.Extends(r.Source, seen.LogHead, r.Signed.LogHead); {
		case err == nil:
		case l.client == nil && (epoch > 0 || errors.Is(err, logtree.ErrShrunk)): // the copy may just be old, which is not a failure
			l.incomplete(NewestMissing, "", "%s lacks events that an earlier audit on this computer verified", r.Name)
		case logtree.LacksEvents(err) || errors.Is(err, logtree.ErrForged):
			return l.checkRestored(r)
		default:
			l.incomplete(BrokerNotCompared, string(seen.Broker), "cannot compare the audit log with the saved checkpoint of broker %s: %v",
				seen.Broker, err)
		}
	}
	return nil
}

// checkRestored handles a log that contradicts a saved checkpoint. The only valid explanation is a restore from backup
// that an operator signed, so it replays the log to look for one. It then saves the new checkpoint, so that the replay
// is needed only once for each restore.
func (l *Logs) checkRestored(r Log) error {
	checks := l.Checks(r)
	var err error
	if checks.From, err = r.ArchiveSnapshot(); err != nil && l.client != nil {
		return err
	}

	progress := l.config.Progress("verifying the audit log of "+r.Name, r.Signed.Size-checks.From.Size())
	defer progress.Done()
	checks.Source = withProgress(r.Source, progress)
	found, err := verifylog.Verify(checks, nil)
	if err != nil {
		return replayError(r, err)
	}

	for _, restored := range found.Epochs {
		if restored.Epoch > l.newestSaved().Epoch {
			l.config.Warn("%s", DescribeRestore(restored))
		}
	}

	// Save the checkpoint only if nothing about the log is in doubt. Later audits require every broker to match a saved
	// checkpoint.
	if l.Verdict().Reasons != nil {
		return nil
	}
	return l.Save(r.Signed, found.Epoch)
}
