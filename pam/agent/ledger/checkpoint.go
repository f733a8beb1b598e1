package ledger

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/audit"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/storage"
)

// This host saves the newest checkpoint of the brokers' record that it has verified. It reports a broker whose record
// is shorter or different, and does not count that broker's beats as contact.

// provePause is how long beats with a longer record count as contact without a new proof: ten thousand hosts must not
// fetch tiles at every beat.
const provePause = time.Minute

// Reasons why a beat does not count as contact, although the broker may be honest.
var (
	errBehind       = errors.New("its audit log is shorter than the one that another broker showed")
	errNoCheckpoint = errors.New("it sent no audit log checkpoint, although this host has received one before")
)

var checkpointErrors = []error{audit.ErrForked, audit.ErrShrunk, audit.ErrForged, errBehind, errNoCheckpoint}

// isContradiction reports whether no honest broker could have caused an error of takeCheckpoint.
func isContradiction(err error) bool {
	return audit.LacksEvents(err) || errors.Is(err, audit.ErrForged)
}

// takeCheckpoint compares the checkpoint that came with a beat with what this host has seen, and returns an error if
// the beat does not count as contact. A broker without a checkpoint is accepted only by a host that never saw one.
func (r *Receiver) takeCheckpoint(text string, source audit.Source) error {
	l := r.ledger
	s := l.Snapshot()
	seen := r.verifiedCheckpoint(s.Chain)
	if text == "" && seen == nil && s.Epoch.IsZero() {
		l.clearWarning(finding.RecordNotBelieved)
		return nil
	}
	shown, err := r.lastShown.open([]byte(text), s.Chain)
	if err == nil && !r.restoreProved && s.Epoch.MustBeShown(s.Chain) {
		err = audit.Extends(source, s.Epoch.RestoredHead(), shown.LogHead)
		r.restoreProved = err == nil
	}
	if err == nil && seen != nil {
		err = r.checkContinues(*seen, shown, source)
	}
	if text == "" {
		err = errNoCheckpoint
	}
	if err != nil {
		l.warnOfAuditLog(err, s)
		r.logRefusedCheckpoint(shown, err)
		return err
	}
	l.clearWarning(finding.RecordNotBelieved)
	if seen == nil {
		return l.saveCheckpoint(shown)
	}
	return nil
}

// checkpointCache remembers one valid checkpoint, because every beat repeats it until the audit log grows.
type checkpointCache struct {
	signed audit.Signed
	policy statement.Hash // of the revision that lists its key
}

// open is audit.Open with the keys of the current policy.
func (c *checkpointCache) open(text []byte, chain policy.Chain) (audit.Signed, error) {
	if len(text) > 0 && c.policy == chain.Ref().Hash && bytes.Equal(text, c.signed.Text) {
		return c.signed, nil
	}
	signed, err := audit.Open(text, chain.Deployment(), chain.Current().LogKeys())
	if err == nil {
		*c = checkpointCache{signed, chain.Ref().Hash}
	}
	return signed, err
}

// checkContinues proves that the shown record continues the one that was seen.
func (r *Receiver) checkContinues(seen, shown audit.Signed, source audit.Source) error {
	l := r.ledger
	switch {
	case shown.Size < seen.Size && shown.Broker != seen.Broker:
		return errBehind
	case shown.Size > seen.Size && r.auditLogProvedAt != 0 && l.clock.Boot()-r.auditLogProvedAt < provePause:
		return nil
	}
	if err := audit.Extends(source, seen.LogHead, shown.LogHead); err != nil {
		return err
	}
	if shown.Size == seen.Size {
		return nil
	}
	r.auditLogProvedAt = l.clock.Boot()
	return l.saveCheckpoint(shown)
}

// ProveNewRecord proves the new part of the brokers' record before a stream is opened, over the same connection.
// Beside a stream each request needs a connection and a handshake of its own, and ten thousand hosts may reconnect at
// once. Errors are not logged: only the stream shows a restore, and its first beat is compared with the record in any
// case.
func (r *Receiver) ProveNewRecord(source audit.Source) {
	l := r.ledger
	chain := r.ledger.Chain()
	seen := r.verifiedCheckpoint(chain)
	if seen == nil {
		return
	}
	text, err := source(audit.PathCheckpoint)
	if err != nil {
		return
	}
	shown, err := audit.Open(text, chain.Deployment(), chain.Current().LogKeys())
	if err == nil && shown.Size > seen.Size && audit.Extends(source, seen.LogHead, shown.LogHead) == nil &&
		l.saveCheckpoint(shown) == nil {
		r.auditLogProvedAt = l.clock.Boot()
	}
}

// logRefusedCheckpoint writes to the journal. A contradiction also becomes a report that every auditor reads, and its
// evidence is saved. A broker chooses how often it sends beats and the figures in an error's text, so each kind of
// error is logged and saved only now and then.
func (r *Receiver) logRefusedCheckpoint(shown audit.Signed, why error) {
	l := r.ledger
	if isContradiction(why) && !r.throttle.Recently("record\x00"+string(shown.Broker), time.Hour) {
		r.reports.Put(statement.Report{What: statement.LogRefused, Service: "pim-hostd", At: l.clock.Now(),
			Why: fmt.Sprintf("broker %s: %v", shown.Broker, why)})
	}
	kind := slices.IndexFunc(checkpointErrors, func(known error) bool { return errors.Is(why, known) })
	if r.throttle.Recently(fmt.Sprintf("checkpoint\x00%s\x00%d", shown.Broker, kind), clock.LogPause) {
		return
	}
	var cause error
	if refusal := new(broker.Error); errors.As(why, &refusal) {
		cause = refusal.Err
	}
	log := l.log.With("broker", shown.Broker, "error", why, "cause", cause)
	if !isContradiction(why) {
		log.Warn("cannot verify the broker's audit log; treating this broker as unreachable")
		return
	}
	log.Error("A BROKER'S AUDIT LOG CONTRADICTS AN EARLIER CHECKPOINT; treating this broker as unreachable")
	l.logIfInvalid(l.spool.Put(shown.Text, storage.AsideDir, storage.CheckpointFile+"-"+string(shown.Broker)))
}

// verifiedCheckpoint returns the newest checkpoint, or nil if the policy no longer lists the key that signed it: what
// a compromised broker signed must not count against honest ones for ever.
func (r *Receiver) verifiedCheckpoint(chain policy.Chain) *audit.Signed {
	l := r.ledger
	l.mu.RLock()
	seen := l.checkpoint
	l.mu.RUnlock()
	if seen == nil {
		return nil
	}
	if _, err := r.lastSaved.open(seen.Text, chain); err != nil {
		l.log.Warn("dropped the saved checkpoint: the policy no longer lists the key that signed it", "broker", seen.Broker,
			"size", seen.Size)
		l.setCheckpoint(nil)
		return nil
	}
	return seen
}

func (l *Ledger) setCheckpoint(verified *audit.Signed) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.checkpoint = verified
}

// saveCheckpoint makes a checkpoint the newest, on disk first.
func (l *Ledger) saveCheckpoint(verified audit.Signed) error {
	if err := l.spool.Put(verified.Text, storage.CheckpointFile); err != nil {
		return fmt.Errorf("cannot save the checkpoint: %w", err)
	}
	l.setCheckpoint(&verified)
	return nil
}

// loadCheckpoint reads the saved checkpoint. It sets aside one that fails verification; the next one that a broker
// shows is then accepted.
func (l *Ledger) loadCheckpoint(chain policy.Chain) *audit.Signed {
	text, err := l.spool.Read(storage.CheckpointFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var seen audit.Signed
	if err == nil {
		seen, err = audit.Open(text, chain.Deployment(), chain.Current().LogKeys())
	}
	if err != nil {
		l.spool.SetAside(err, storage.CheckpointFile)
		return nil
	}
	return &seen
}

// SeenRecord returns the newest head of the brokers' record that was verified here, zero before the first, and the
// brokers' epoch.
func (l *Ledger) SeenRecord() (head statement.LogHead, epoch uint64) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.checkpoint != nil {
		head = l.checkpoint.LogHead
	}
	return head, l.epoch.Epoch
}
