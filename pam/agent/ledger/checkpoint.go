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

// This host saves the newest checkpoint of the audit log that it has verified. If a broker's audit log is shorter or
// different, the host reports that and treats the broker as unreachable.

// provePause is how long the host accepts heartbeats with a longer audit log without a new consistency proof, so that
// ten thousand hosts do not fetch tiles at every heartbeat.
const provePause = time.Minute

// Reasons to ignore the heartbeat of a broker that may still be honest.
var (
	errBehind       = errors.New("its audit log is shorter than the one that another broker showed")
	errNoCheckpoint = errors.New("it sent no audit log checkpoint, although this host has received one before")
)

var checkpointErrors = []error{audit.ErrForked, audit.ErrShrunk, audit.ErrForged, errBehind, errNoCheckpoint}

// isContradiction reports whether no honest broker could have caused an error of takeCheckpoint.
func isContradiction(err error) bool {
	return audit.LacksEvents(err) || errors.Is(err, audit.ErrForged)
}

// takeCheckpoint compares a heartbeat's checkpoint with the saved one, and returns an error if the heartbeat must not
// count as contact. A heartbeat without a checkpoint is accepted only by a host that has never seen one.
func (r *Receiver) takeCheckpoint(text string, source audit.Source) error {
	l := r.ledger
	s := l.Snapshot()
	seen := r.verifiedCheckpoint(s.Chain)
	if text == "" && seen == nil && s.Epoch.IsZero() {
		l.clearWarning(finding.AuditLogNotBelieved)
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

	l.clearWarning(finding.AuditLogNotBelieved)
	if seen == nil {
		return l.saveCheckpoint(shown)
	}
	return nil
}

// checkpointCache remembers one valid checkpoint, because every heartbeat repeats it until the audit log grows.
type checkpointCache struct {
	signed audit.Signed
	policy statement.Hash // hash of the revision that it was verified with
}

// open verifies a checkpoint with the keys of the current policy, and caches the result.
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

// checkContinues verifies that the broker's audit log (shown) extends the one that this host saw earlier (seen).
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

// ProveNewAuditLog verifies the new part of the audit log over a connection that is about to carry a stream. Once the
// stream is open, each request needs its own connection and handshake, which is costly when ten thousand hosts
// reconnect at once. Errors are not logged, because the cause may be a restore, which only the stream reveals, and the
// first heartbeat is checked anyway.
func (r *Receiver) ProveNewAuditLog(source audit.Source) {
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

// logRefusedCheckpoint logs why a checkpoint was refused. A contradiction is also reported to auditors, and the
// checkpoint is saved as evidence. Both are throttled by kind of error, not by its text, because a broker controls the
// rate of heartbeats and the numbers in the text.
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
	l.logIfInvalid(l.agentDir.Put(shown.Text, storage.AsideDir, storage.CheckpointFile+"-"+string(shown.Broker)))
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

// saveCheckpoint stores a verified checkpoint as the newest, first on disk and then in memory.
func (l *Ledger) saveCheckpoint(verified audit.Signed) error {
	if err := l.agentDir.Put(verified.Text, storage.CheckpointFile); err != nil {
		return fmt.Errorf("cannot save the checkpoint: %w", err)
	}
	l.setCheckpoint(&verified)
	return nil
}

// loadCheckpoint reads the saved checkpoint. It sets aside one that fails verification; the next one that a broker
// shows is then accepted.
func (l *Ledger) loadCheckpoint(chain policy.Chain) *audit.Signed {
	text, err := l.agentDir.Read(storage.CheckpointFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var seen audit.Signed
	if err == nil {
		seen, err = audit.Open(text, chain.Deployment(), chain.Current().LogKeys())
	}
	if err != nil {
		l.agentDir.SetAside(err, storage.CheckpointFile)
		return nil
	}
	return &seen
}

// SeenAuditLog returns the newest head of the audit log that this host has verified, or zero if there is none, and the
// brokers' epoch.
func (l *Ledger) SeenAuditLog() (head statement.LogHead, epoch uint64) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.checkpoint != nil {
		head = l.checkpoint.LogHead
	}
	return head, l.epoch.Epoch
}
