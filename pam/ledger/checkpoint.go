package ledger

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"time"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/audit"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/spool"
)

// provePause is how long beats with a longer record count as contact without a new proof, because a host cannot
// verify a record that it cannot reach. This host stores the newest checkpoint of the brokers' record that it has
// verified. It reports a broker whose record is shorter or different, and does not count its beats as contact.
const provePause = time.Minute

// lagPatience is how old the contact may grow behind a broker that lags, before this host's state says so.
const lagPatience = 12 * time.Second

// proveTimeout limits how long the record is read before a stream is opened.
const proveTimeout = 3 * time.Second

// Reasons why a beat does not count as contact, although the broker may be honest.
var (
	errBehind       = errors.New("its record is behind what this host has seen of another broker's")
	errNoCheckpoint = errors.New("it shows no checkpoint of its record, and one was seen here before")
)

var checkpointErrors = []error{audit.ErrForked, audit.ErrShrunk, audit.ErrForged, errBehind, errNoCheckpoint}

// TakeCheckpoint compares the checkpoint that came with a beat with what this host has seen, and returns an error if
// the beat does not count as contact. A broker without a checkpoint is accepted only by a host that never saw one.
func (f *Follower) TakeCheckpoint(text string, source audit.Source) error {
	s := f.Ledger.Facts()
	chain := s.Chain
	seen := f.verifiedCheckpoint(chain)
	if text == "" && seen == nil && s.Epoch.IsZero() {
		f.noteBelief(nil, s)
		return nil
	}
	shown, err := audit.Open([]byte(text), chain.Deployment(), chain.Current().LogKeys())
	if err == nil && !f.restoreProved && s.Epoch.MustBeShown(chain) {
		err = audit.Extends(source, s.Epoch.RestoredHead(), shown.LogHead)
		f.restoreProved = err == nil
	}
	if err == nil && seen != nil {
		err = f.checkContinues(*seen, shown, source)
	}
	if text == "" {
		err = errNoCheckpoint
	}
	f.noteBelief(err, s)
	switch {
	case err == nil && seen == nil:
		return f.saveCheckpoint(shown)
	case errors.Is(err, audit.ErrForked), errors.Is(err, audit.ErrShrunk), errors.Is(err, audit.ErrForged):
		f.reportContradiction(shown, err)
	case err != nil:
		f.logCheckpointError(slog.LevelWarn, "no fresh word: the broker's record is not proved", shown.Broker, err)
	}
	return err
}

// recordNotBelieved is the id of the finding that a broker's beats are no contact because of its record.
const recordNotBelieved = "record_not_believed"

// noteBelief puts into this host's state why it does not believe the record that a broker showed last, and the cure.
// A broker may lag or show no checkpoint for a moment, so that counts only when the contact has grown old.
func (f *Follower) noteBelief(why error, s Facts) {
	contradicts := errors.Is(why, audit.ErrForked) || errors.Is(why, audit.ErrShrunk) || errors.Is(why, audit.ErrForged)
	next := "pim-ssh audit verify; pim-ssh cluster status"
	switch {
	case why == nil:
		f.Warnings.Clear(recordNotBelieved)
		return
	case !contradicts && f.Clock.Boot()-s.Contact.Boot < lagPatience:
		return
	case !s.Epoch.IsZero() && s.Epoch.Despite == "":
		next = "pim-ssh audit verify; if the last restore was from an older backup, restore again with pim-ssh 0.3.0 or later"
	case !s.Epoch.IsZero() && !s.Epoch.MustBeShown(s.Chain):
		next = "pim-ssh audit verify; if it is sound, this host missed a restore by a former operator; here: rm " +
			f.Spool.Path(spool.CheckpointFile) + "; systemctl restart pim-hostd"
	}
	f.warnOfRecord("this host does not believe a broker's record, so its beats are no contact: "+why.Error(), next)
}

func (f *Follower) warnOfRecord(what, next string) {
	f.Warnings.Set(finding.Finding{ID: recordNotBelieved, Where: "record", What: what, Next: next,
		Kind: finding.Connection})
}

// ProveNewRecord proves the new part of the brokers' record before a stream is opened, over the same connection.
// Beside a stream each request needs a connection and a handshake of its own, and ten thousand hosts may reconnect at
// once. Errors are not logged: only the stream shows a restore, and its first beat is compared with the record in any
// case.
func (f *Follower) ProveNewRecord(source audit.Source) {
	chain := f.Ledger.Facts().Chain
	seen := f.verifiedCheckpoint(chain)
	if seen == nil {
		return
	}
	text, err := source(audit.PathCheckpoint)
	if err != nil {
		return
	}
	shown, err := audit.Open(text, chain.Deployment(), chain.Current().LogKeys())
	if err == nil && shown.Size > seen.Size && audit.Extends(source, seen.LogHead, shown.LogHead) == nil &&
		f.saveCheckpoint(shown) == nil {
		f.provedAt = f.Clock.Boot()
	}
}

// checkContinues proves that the shown record continues the one that was seen.
func (f *Follower) checkContinues(seen, shown audit.Signed, source audit.Source) error {
	switch {
	case shown.Size < seen.Size && shown.Broker != seen.Broker:
		return errBehind
	case shown.Size > seen.Size && f.provedAt != 0 && f.Clock.Boot()-f.provedAt < provePause:
		return nil
	}
	if err := audit.Extends(source, seen.LogHead, shown.LogHead); err != nil {
		return err
	}
	if shown.Size == seen.Size {
		return nil
	}
	f.provedAt = f.Clock.Boot()
	return f.saveCheckpoint(shown)
}

// verifiedCheckpoint returns the newest checkpoint, or nil if the policy no longer lists the key that signed it: what
// a compromised broker signed must not count against honest ones for ever.
func (f *Follower) verifiedCheckpoint(chain policy.Chain) *audit.Signed {
	seen := f.seenCheckpoint.Load()
	if seen == nil {
		return nil
	}
	if _, err := audit.Open(seen.Text, chain.Deployment(), chain.Current().LogKeys()); err != nil {
		f.Log.Warn("the newest checkpoint seen is by a key that policy no longer lists: beginning anew", "broker",
			seen.Broker, "size", seen.Size)
		f.seenCheckpoint.Store(nil)
		return nil
	}
	return seen
}

// saveCheckpoint stores a checkpoint, on disk first.
func (f *Follower) saveCheckpoint(shown audit.Signed) error {
	f.Spool.Lock()
	err := atomicfile.Write(f.Spool.Path(spool.CheckpointFile), shown.Text, 0o600)
	f.Spool.Unlock()
	if err != nil && !spool.IsFull(err) {
		return fmt.Errorf("checkpoint not kept: %w", err)
	}
	f.seenCheckpoint.Store(&shown)
	return nil
}

// LoadCheckpoint reads the stored checkpoint. It sets aside one that fails verification; the next one that a broker
// shows is then accepted.
func (f *Follower) LoadCheckpoint(chain policy.Chain) {
	text, err := f.Spool.Read(spool.CheckpointFile)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	var seen audit.Signed
	if err == nil {
		seen, err = audit.Open(text, chain.Deployment(), chain.Current().LogKeys())
	}
	if err != nil {
		f.Spool.SetAside(err, spool.CheckpointFile)
		return
	}
	f.seenCheckpoint.Store(&seen)
}

// reportContradiction sends a report that every auditor reads, writes to the journal, and stores the evidence on
// disk. A broker chooses how often it sends beats, so the evidence is written only when a line is logged.
func (f *Follower) reportContradiction(shown audit.Signed, why error) {
	if !f.Throttle.Recently("record\x00"+string(shown.Broker), time.Hour) {
		f.Reports.Put(statement.Report{What: statement.LogRefused, Service: "pim-hostd", At: f.Clock.Now(),
			Why: fmt.Sprintf("broker %s: %v", shown.Broker, why)})
	}
	if !f.logCheckpointError(slog.LevelError,
		"A BROKER'S RECORD CONTRADICTS WHAT THIS HOST HAS SEEN: it gives no fresh word",
		shown.Broker, why) {
		return
	}
	f.Spool.Lock()
	defer f.Spool.Unlock()
	if err := atomicfile.Write(f.Spool.Path(spool.AsideDir, spool.CheckpointFile+"-"+string(shown.Broker)), shown.Text,
		0o600); err != nil {
		f.Log.Error("evidence not kept", "error", err)
	}
}

// logCheckpointError logs what is wrong with a broker's checkpoint, unless the same was logged recently, and reports
// whether it did. Only the kind of error is compared, because the broker chooses the figures in its text.
func (f *Follower) logCheckpointError(level slog.Level, what string, by statement.BrokerName, err error) bool {
	kind := slices.IndexFunc(checkpointErrors, func(wrong error) bool { return errors.Is(err, wrong) })
	if f.Throttle.Recently(fmt.Sprintf("head\x00%s\x00%d", by, kind), clock.LogPause) {
		return false
	}
	f.Log.Log(context.Background(), level, what, "broker", by, "error", err, "cause", causeOf(err))
	return true
}

// LogHead returns the head that reports contain; zero before the first checkpoint.
func (f *Follower) LogHead() statement.LogHead {
	if seen := f.seenCheckpoint.Load(); seen != nil {
		return seen.LogHead
	}
	return statement.LogHead{}
}

// SeenRecord returns the newest head of the brokers' record that was verified here, zero before the first, and the
// brokers' epoch.
func (f *Follower) SeenRecord() (statement.LogHead, uint64) {
	return f.LogHead(), f.Ledger.Facts().Epoch.Epoch
}
