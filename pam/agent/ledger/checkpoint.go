package ledger

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/storage"
)

// This host saves the newest checkpoint of the audit log that it has verified. If a broker's audit log is shorter or
// different, the host reports that and treats the broker as unreachable.

// provePause limits how often the host verifies that a broker's audit log has only been appended to. That check
// downloads parts of the Merkle tree, which is too costly for ten thousand hosts to do at every heartbeat. Between
// checks, a heartbeat that shows a longer log is accepted without one.
const provePause = time.Minute

// These problems with a broker's audit log checkpoint make the host ignore the heartbeat that they occur in. Unlike a
// forged checkpoint, they can also happen with an honest broker.
var (
	errBehind       = errors.New("its audit log is shorter than the one that another broker showed")
	errNoCheckpoint = errors.New("it sent no audit log checkpoint, although this host has received one before")
)

var checkpointErrors = []error{logtree.ErrForked, logtree.ErrShrunk, logtree.ErrForged, errBehind, errNoCheckpoint}

// isContradiction reports whether an error from takeCheckpoint shows that the broker's audit log is forged or has lost
// events. An honest broker never causes such an error.
func isContradiction(err error) bool {
	return logtree.LacksEvents(err) || errors.Is(err, logtree.ErrForged)
}

// takeCheckpoint checks the audit log checkpoint in a heartbeat against the checkpoint that this host saved. After an
// error, the caller must ignore the heartbeat, as if the broker were unreachable. A stream may lack a checkpoint
// only if this host has never received one.
func (r *Receiver) takeCheckpoint(text string, source logtree.Source) error {
	l := r.ledger
	s := l.Snapshot()
	seen := r.verifiedCheckpoint(s.Chain)
	if text == "" && seen == nil && s.Epoch.IsZero() {
		l.clearWarning(finding.AuditLogNotBelieved)
		return nil
	}

	shown, err := r.lastShown.open([]byte(text), s.Chain)
	if err == nil && !r.restoreProved && s.Epoch.MustBeShown(s.Chain) {
		err = logtree.Extends(source, s.Epoch.RestoredHead(), shown.LogHead)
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
	signed logtree.Signed
	policy statement.Hash // hash of the policy revision whose keys verified the checkpoint
}

// open verifies a checkpoint with the keys of the current policy, and caches the result.
func (c *checkpointCache) open(text []byte, chain policy.Chain) (logtree.Signed, error) {
	if len(text) > 0 && c.policy == chain.Ref().Hash && bytes.Equal(text, c.signed.Text) {
		return c.signed, nil
	}
	signed, err := logtree.Open(text, chain.Deployment(), chain.Current().LogKeys())
	if err == nil {
		*c = checkpointCache{signed, chain.Ref().Hash}
	}
	return signed, err
}

// checkContinues verifies that the broker's audit log (shown) extends the one that this host saw earlier (seen).
func (r *Receiver) checkContinues(seen, shown logtree.Signed, source logtree.Source) error {
	l := r.ledger
	switch {
	case shown.Size < seen.Size && shown.Broker != seen.Broker:
		return errBehind
	case shown.Size > seen.Size && r.auditLogProvedAt != 0 && l.clock.Boot()-r.auditLogProvedAt < provePause:
		return nil
	}

	if err := logtree.Extends(source, seen.LogHead, shown.LogHead); err != nil {
		return err
	}
	if shown.Size == seen.Size {
		return nil
	}
	r.auditLogProvedAt = l.clock.Boot()
	return l.saveCheckpoint(shown)
}

// ProveNewAuditLog fetches the broker's latest audit log checkpoint, and saves it if the log has only grown since the
// saved checkpoint.
//
// Call it just before opening the stream of updates, so that both use the same connection. Once the stream occupies
// that connection, each request needs a new TLS handshake. That is costly when ten thousand hosts reconnect at once.
//
// Errors are ignored, because the first heartbeat gets the same check. Also, an error may just mean that the brokers
// were restored from a backup, which the host learns only from the stream.
func (r *Receiver) ProveNewAuditLog(source logtree.Source) {
	l := r.ledger
	chain := r.ledger.Chain()
	seen := r.verifiedCheckpoint(chain)
	if seen == nil {
		return
	}

	text, err := source(logtree.PathCheckpoint)
	if err != nil {
		return
	}

	shown, err := logtree.Open(text, chain.Deployment(), chain.Current().LogKeys())
	if err == nil && shown.Size > seen.Size && logtree.Extends(source, seen.LogHead, shown.LogHead) == nil &&
		l.saveCheckpoint(shown) == nil {
		r.auditLogProvedAt = l.clock.Boot()
	}
}

// logRefusedCheckpoint logs why a broker's checkpoint was refused. If no honest broker could have sent it, it also
// reports that to the auditors and saves the checkpoint as evidence. The rate limits do not depend on the error's text.
// Otherwise a broker could flood the log by sending many heartbeats, each with different numbers.
func (r *Receiver) logRefusedCheckpoint(shown logtree.Signed, why error) {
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

// verifiedCheckpoint returns the newest audit log checkpoint that this host has verified. If the policy no longer lists
// the key that signed it, it drops the checkpoint and returns nil. Otherwise a false checkpoint from a compromised
// broker, since removed, would make this host reject the honest brokers for ever.
func (r *Receiver) verifiedCheckpoint(chain policy.Chain) *logtree.Signed {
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

func (l *Ledger) setCheckpoint(verified *logtree.Signed) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.checkpoint = verified
}

// saveCheckpoint stores a verified checkpoint as the newest, first on disk and then in memory.
func (l *Ledger) saveCheckpoint(verified logtree.Signed) error {
	if err := l.agentDir.Put(verified.Text, storage.CheckpointFile); err != nil {
		return fmt.Errorf("cannot save the checkpoint: %w", err)
	}
	l.setCheckpoint(&verified)
	return nil
}

// loadCheckpoint reads the saved audit log checkpoint. If that does not verify, it moves the file aside and returns
// nil. The host then starts afresh with the next checkpoint that a broker sends.
func (l *Ledger) loadCheckpoint(chain policy.Chain) *logtree.Signed {
	text, err := l.agentDir.Read(storage.CheckpointFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var seen logtree.Signed
	if err == nil {
		seen, err = logtree.Open(text, chain.Deployment(), chain.Current().LogKeys())
	}
	if err != nil {
		l.agentDir.SetAside(err, storage.CheckpointFile)
		return nil
	}
	return &seen
}

// SeenAuditLog returns the size and hash of the audit log as this host last verified it, or zero if it never has. It
// also returns the epoch, a number that increases whenever the brokers are restored from a backup.
func (l *Ledger) SeenAuditLog() (head statement.LogHead, epoch uint64) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.checkpoint != nil {
		head = l.checkpoint.LogHead
	}
	return head, l.epoch.Epoch
}
