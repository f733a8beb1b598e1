package ledger

import (
	"errors"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

// Receiver verifies what brokers send and puts it into the ledger. A Receiver and all its Streams must be used from a
// single goroutine.
type Receiver struct {
	ledger  *Ledger
	reports Reports
	// beforeRestore is called with a verified message that the brokers were restored from a backup, just before the
	// host saves that message. Restores are numbered, and "known" is the number (epoch) of the previous restore that
	// this host saw.
	beforeRestore func(restore statement.Restore, known uint64)
	throttle      *clock.Throttle // limits log lines, because a broker controls how often it causes them

	reachedIndex     uint64        // the highest log index received from a broker that is in the current policy
	savedIndex       uint64        // the reachedIndex that this receiver last saved
	contactSavedAt   time.Duration // boottime at which the last contact was saved; 0 if it never was
	auditLogProvedAt time.Duration // boottime when this host last verified that the audit log had only grown
	// This host has verified that the brokers' audit log extends the backup that they were last restored from.
	restoreProved bool
	announced     *announced // the policy revision that is waiting out its delay, or nil
	skipped       skipped

	lastShown, lastSaved checkpointCache
}

// NewReceiver returns a Receiver, which applies the brokers' messages to this ledger.
func (l *Ledger) NewReceiver(reports Reports, beforeRestore func(restore statement.Restore, known uint64)) *Receiver {
	index, err := l.agentDir.ReadNumber(storage.LogIndexFile)
	if err != nil {
		l.log.Error("cannot read the last log index; continuing from the index of the next broker", "error", err)
	}
	return &Receiver{
		ledger:        l,
		reports:       reports,
		beforeRestore: beforeRestore,
		throttle:      clock.NewThrottle(l.clock),
		reachedIndex:  index,
	}
}

// Stream processes the frames (messages) that arrive over one connection to a broker.
//
// A stream either resumes an earlier one or starts from the beginning. In the second case, the broker sends all active
// grants before its first heartbeat. Any grant that it does not send must have ended while this host was disconnected.
type Stream struct {
	receiver *Receiver
	auditLog logtree.Source // reads this broker's audit log
	beganAt  time.Duration

	checkpoint string // the last one in a heartbeat; a broker need not repeat it

	fromBeginning bool
	listDone      bool // the broker has finished its initial batch of updates; it marks the end with a heartbeat that has a log index
	listed        map[broker.Stem]bool
	epochShown    bool // this host has checked that the broker did not miss the latest known restore from backup
	skippedAny    bool // this host skipped a frame
	mayLackEnd    bool // this stream skipped a message that may have been a revocation, so a grant that it listed may have ended
}

// NewStream returns the Stream for a new connection to a broker. auditLog must read that broker's audit log.
func (r *Receiver) NewStream(fromBeginning bool, auditLog logtree.Source) *Stream {
	return &Stream{
		receiver:      r,
		auditLog:      auditLog,
		beganAt:       r.ledger.clock.Boot(),
		fromBeginning: fromBeginning,
		listed:        map[broker.Stem]bool{},
	}
}

// HasList reports whether the broker has finished its initial batch of updates, which brings this host up to date.
func (s *Stream) HasList() bool { return s.listDone }

// Errors that end a stream. After ErrStartOver, the next stream requests the full list of grants. After the other
// errors, the host connects to another broker.
var (
	ErrStartOver = errors.New("requesting the full list of grants from the broker again")
	ErrOldEpoch  = errors.New("the broker still uses the audit log from before a restore; on that broker, run " +
		"pim-brokerd quarantine, then pim-brokerd restore FILE")
	ErrInvalidRemoval = errors.New("the broker sent an invalid message that removes this host")
	ErrClocksDiffer   = errors.New("the clocks of this host and the broker differ too much; trying another broker")
)

// Take verifies and applies one message from the broker. It returns an error only if the caller must end the stream.
// Other failures just skip the message, because the next message could be a revocation.
func (s *Stream) Take(frame watch.Frame) error {
	err := s.take(frame)
	if errors.Is(err, ErrOldEpoch) {
		s.receiver.ledger.warnOfOldEpoch(err)
	}
	return err
}

func (s *Stream) take(frame watch.Frame) error {
	r := s.receiver
	isListing := s.fromBeginning && !s.listDone
	if frame.Beat != 0 && !isListing && r.mustRelist() {
		return ErrStartOver
	}

	if frame.Index == nil && (frame.Policy != nil || frame.Dossier != nil) {
		s.fromBeginning = true // the broker could not resume from our position, and sends everything again
	}

	// If this host knows that the brokers were restored from a backup, the broker must send that restore message before
	// any grant or heartbeat. A broker that missed the restore could serve grants that the restore cancelled.
	if (frame.Dossier != nil || frame.Beat != 0) && !s.epochShown {
		if known := r.ledger.Snapshot(); known.Epoch.MustBeShown(known.Chain) {
			return ErrOldEpoch
		}
		s.epochShown = true
	}

	switch {
	case frame.Policy != nil:
		return s.skipIfFailed(r.takePolicy(*frame.Policy), false)
	case frame.Announced != nil:
		return s.skipIfFailed(r.takeAnnounced(*frame.Announced, false), false)
	case frame.Restore != nil:
		err := r.takeRestore(*frame.Restore)
		s.epochShown = err == nil
		return err
	case frame.CopyAt.IsValid(): // nothing to apply; this frame is only information for operators
	case frame.Blocks != nil:
		r.takeBlocks(*frame.Blocks)
	case frame.Removal != nil:
		return r.takeRemoval(*frame.Removal)
	case frame.Dossier != nil:
		s.listed[frame.Dossier.Stem()] = true
		return s.skipIfFailed(r.takeDossier(*frame.Dossier), frame.Dossier.Ended != nil)
	case frame.Ended != nil:
		t := storage.Tombstone{How: storage.HowEnded(frame.Ended.How), At: frame.Ended.At, Span: frame.Ended.Span}
		return s.skipIfFailed(r.takeEnded(frame.Ended.Request, t), true)
	case frame.Beat != 0:
		return s.takeHeartbeat(frame)
	}
	return nil
}
