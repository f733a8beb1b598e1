package ledger

import (
	"bytes"
	"errors"
	"time"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker"
	"pim-ssh/broker/audit"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/watch"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

// Reports takes what the brokers are to know. Nothing that it does or returns allows a start.
type Reports interface {
	// Put queues a report, and never waits.
	Put(statement.Report)
	// Refused reports that somebody was refused; grant may be empty.
	Refused(service string, account statement.Account, grant broker.Stem, why string)
	// Ended reports that a grant is over on this host, and how many sessions and processes ended with it.
	Ended(grant broker.Stem, how storage.EndedHow, sessions, processes int)
	// HasRoom reports whether one more report may wait without another being dropped.
	HasRoom() bool
}

// Receiver verifies what brokers send and puts it into the ledger. One goroutine uses it and its streams.
type Receiver struct {
	ledger  *Ledger
	reports Reports
	// beforeRestore is called before the epoch of a verified restore is saved, with the epoch before it.
	beforeRestore func(restore statement.Restore, known uint64)
	throttle      *clock.Throttle // of log lines, because a broker chooses how often it causes them

	reachedIndex     uint64        // the newest log index that a broker of the present policy named here
	contactSavedAt   time.Duration // boottime; 0 before the first
	auditLogProvedAt time.Duration // boottime at which new events of the record were last proved
	restoreProved    bool          // it was proved that the record continues the restored one
	announced        *announced    // nil: no revision is announced
	skipped          skipped
}

// NewReceiver returns the receiver of a ledger.
func (l *Ledger) NewReceiver(reports Reports, beforeRestore func(restore statement.Restore, known uint64)) *Receiver {
	index, err := l.spool.ReadNumber(storage.LogIndexFile)
	if err != nil {
		l.log.Error("cannot read the last log index; continuing from the index of the next broker", "error", err)
	}
	return &Receiver{ledger: l, reports: reports, beforeRestore: beforeRestore, throttle: clock.NewThrottle(l.clock),
		reachedIndex: index}
}

// Stream is the frames of one connection to a broker.
//
// A stream from the beginning lists all live grants before its first beat. When that list is complete, a grant that is
// not on it has ended while this host had no stream.
type Stream struct {
	receiver *Receiver
	auditLog audit.Source // the broker's
	beganAt  time.Duration

	fromBeginning bool
	listDone      bool // a beat with a log index has come
	listed        map[broker.Stem]bool
	epochShown    bool // the broker has shown the restore that this host knows, or a later one that was accepted
	skippedAny    bool // this host did not take one of the frames
	mayLackEnd    bool // that frame may have been an end which the list does not make up for
}

// NewStream begins a stream. record reads the record of the same broker.
func (r *Receiver) NewStream(fromBeginning bool, auditLog audit.Source) *Stream {
	return &Stream{receiver: r, auditLog: auditLog, beganAt: r.ledger.clock.Boot(), fromBeginning: fromBeginning,
		listed: map[broker.Stem]bool{}}
}

// HasList reports whether the broker has sent all that it had when the stream began.
func (s *Stream) HasList() bool { return s.listDone }

// Reasons to leave a stream. After ErrStartOver the next one begins from the beginning; after the others it goes to
// another broker.
var (
	ErrStartOver = errors.New("requesting the full list of grants from the broker again")
	ErrOldEpoch  = errors.New("the broker still uses the audit log from before a restore; on that broker, run " +
		"pim-brokerd quarantine, then pim-brokerd restore FILE")
	ErrInvalidRemoval = errors.New("the broker sent an invalid message that removes this host")
)

// Take verifies one frame and applies it. It returns an error only if the stream has to end: a frame that is refused is
// skipped, because a revocation may come next.
func (s *Stream) Take(frame watch.Frame) error {
	err := s.take(frame)
	if errors.Is(err, ErrOldEpoch) {
		s.receiver.ledger.warnOfOldEpoch(err)
	}
	return err
}

func (s *Stream) take(frame watch.Frame) error {
	r := s.receiver
	if frame.Beat != 0 && (s.listDone || !s.fromBeginning) && r.mustRelist() {
		return ErrStartOver
	}
	if frame.Index == nil && (frame.Policy != nil || frame.Dossier != nil) {
		s.fromBeginning = true // the broker did not know our position
	}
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
	case frame.CopyAt.IsValid(): // it only informs operators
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
		return s.takeBeat(frame)
	}
	return nil
}

// takeDossier adds what a broker shows to what is known of the same request. A dossier that proves nothing yet is saved
// too: a policy revision that comes later may change that.
func (r *Receiver) takeDossier(d broker.Dossier) error {
	l, stem := r.ledger, d.Stem()
	if d.Ended != nil {
		t := storage.Tombstone{How: storage.HowEnded(d.Ended.How), At: d.Ended.At, Span: d.Span()}
		if err := r.takeEnded(d.Request.Hash(), t); err != nil {
			return err
		}
		// The tombstone ends the grant. With the end in it, the dossier would no longer prove whose grant it was, which
		// reports of what ran under it still need.
		if g, known := l.Lookup(stem); known && g.Refused == nil {
			return nil
		}
	}
	forgotten, err := l.addDossier(d)
	if forgotten && d.Ended == nil && !r.throttle.Recently("forgotten\x00"+string(stem), clock.LogPause) {
		const why = "the request is too old for this host to tell whether it has already ended: submit a new request"
		r.reports.Refused("pim-hostd", "", stem, why)
		l.log.Warn("grant cannot be used on this host", "grant", stem.Grant(), "why", why)
	}
	return err
}

// addDossier saves and proves a dossier, unless it may be of a request whose tombstone was forgotten.
func (l *Ledger) addDossier(d broker.Dossier) (forgotten bool, err error) {
	l.saving.Lock()
	defer l.saving.Unlock()
	if held, known := l.dossierOf(d.Stem()); known {
		if d, err = broker.Merge(held, d); err != nil {
			return false, nil // another request with the same stem: the first one stays
		}
		if had, has := encodeDossier(held), encodeDossier(d); bytes.Equal(had, has) || len(has) > watch.MaxFrame {
			return false, nil // nothing new, or larger than any frame of a broker
		}
	} else if l.forgotten.Covers(d.Span()) {
		return true, nil
	}
	return false, l.proveAndSave(d, true)
}

// proveAndSave proves a dossier, and holds it once it is saved with the keys that proved it. One that is not new is
// saved only if it proves a grant now. The caller holds saving.
func (l *Ledger) proveAndSave(d broker.Dossier, isNew bool) error {
	before, _ := l.Lookup(d.Stem())
	proved := l.proveWithCopies(d, before.kept) // without mu, so that answers do not wait for the signatures
	mustSave := isNew || proved.Refused == nil
	if mustSave {
		if err := l.spool.PutDossier(d, proved.kept); err != nil {
			return err
		}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.hold(d, proved)
	if mustSave {
		h.loggedReason = ""
	}
	l.logIfRefused(h)
	l.changed.Set()
	return nil
}

func (l *Ledger) dossierOf(stem broker.Stem) (d broker.Dossier, known bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if h := l.dossiers[stem]; h != nil {
		return h.dossier, true
	}
	return broker.Dossier{}, false
}

// encodeDossier returns a dossier as the spool saves it.
func encodeDossier(d broker.Dossier) []byte {
	data, _ := json.Marshal(d) // no error: it was read from JSON
	return data
}

// takeBeat completes the list, and counts the beat as contact unless this host may have missed an end, or doubts the
// broker's record or clock.
func (s *Stream) takeBeat(frame watch.Frame) error {
	r, l := s.receiver, s.receiver.ledger
	if frame.Index != nil {
		// A broker that is behind an index that this host has seen may lack grants that are live.
		if s.fromBeginning && !s.listDone && *frame.Index >= r.reachedIndex {
			l.revoke("the broker no longer lists it", func(g Grant) bool { return !s.listed[g.Stem] })
			s.forgetSkipped()
			if !s.mayLackEnd {
				l.noteListed()
			}
		} else if s.fromBeginning && !s.listDone && l.Snapshot().needsList {
			r.skipped.mayLackEnd = true // so the list is requested again: later streams would only continue this one
		}
		s.listDone, r.reachedIndex = true, max(r.reachedIndex, *frame.Index)
	}
	if err := r.followAnnounced(); err != nil {
		return err
	}
	r.warnOfDelay()
	if r.skipped.mayLackEnd || r.takeCheckpoint(frame.Checkpoint, s.auditLog) != nil {
		return nil // both were logged
	}

	now := l.clock.Now()
	skew := now.Sub(frame.Beat)
	isContact := max(skew, -skew) <= broker.MaxAhead
	l.mu.Lock()
	l.skew, l.rules = skew, int64(frame.Rules)
	if isContact {
		l.contact = contactAt(now, l.clock)
	}
	l.mu.Unlock()
	if isContact {
		r.saveContact(now)
	} else if !r.throttle.Recently("skew", writePause) {
		l.log.Error("the clocks of this host and the broker differ too much; treating this broker as unreachable", "broker", frame.Beat, "host", now)
	}
	return nil
}

// writePause is the time between two writes to disk or journal that a broker can cause.
const writePause = time.Second

// saveContact writes the time of the last contact and the log index. These writes also show within a beat that the disk
// has failed.
func (r *Receiver) saveContact(contact statement.Time) {
	l, now := r.ledger, r.ledger.clock.Boot()
	if r.contactSavedAt != 0 && now-r.contactSavedAt < writePause {
		return
	}
	r.contactSavedAt = now
	l.logIfInvalid(errors.Join(l.spool.PutTime(storage.ContactFile, contact), l.spool.PutNumber(storage.LogIndexFile, r.reachedIndex)))
}
