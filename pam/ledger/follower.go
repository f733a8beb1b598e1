package ledger

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker"
	"pim-ssh/broker/audit"
	"pim-ssh/broker/hoststate"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/watch"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/link"
	"pim-ssh/pam/spool"
)

// writePause is the time between two writes to disk or journal that a broker can cause.
const writePause = time.Second

// maxClockSkew is how much a broker's clock may differ from ours for its beat to count as contact.
const maxClockSkew = broker.MaxAhead

// Config is what a follower needs of the host.
type Config struct {
	*Store
	Identity      ed25519.PrivateKey
	HostKeys      func(context.Context) ([]statement.Key, error)
	Uplink        link.Uplink
	Broker        string // host:port to dial in place of the policy's addresses; may be empty
	BootID        string
	MachineID     statement.Hash
	PolicyChanged clock.Event // set by each new revision
	StateChanged  clock.Event // set when the host's state is to be computed again at once
}

// Follower receives what brokers send to this host. Only its own goroutine uses the fields without a lock.
type Follower struct {
	Config
	Blocks   *BlockList
	Warnings Warnings       // what the agent finds wrong while it runs; they are part of this host's state
	States   hoststate.Feed // the host's state, which each stream sends to its broker

	connection      connection
	skipped         skipped
	policyRefusedAt time.Duration // boottime at which a revision was last refused; 0: none since the last that counts

	Rules        atomic.Int64 // version of the rules by which brokers decide, from the last beat; 0 before the first
	ReachedIndex uint64       // the newest log index that a broker of the present policy named here
	// boottime at which contact and index were last written; 0 before the first
	contactWrittenAt time.Duration
	seenCheckpoint   atomic.Pointer[audit.Signed] // the newest checkpoint verified here; nil before the first
	provedAt         time.Duration                // boottime at which new entries of the record were last proved
	restoreProved    bool                         // it was proved that the record continues the restored one
	Skip             int                          // how many brokers were skipped since the start
	diskFailedAt     time.Duration                // boottime at which the disk last refused something; 0: never
	announced        *announced                   // nil: no revision is announced
	unique           bool                         // no other running machine had this identity when the agent started
	rivalStreams     int                          // how often one had it
	rivalSeen        time.Duration                // boottime of the last time
	seenCopy         atomic.Pointer[seenCopy]
	enrolAgainAt     time.Duration // boottime before which a host that brokers forgot does not enrol again
	RemovalStored    bool          // this host was removed, and the removal is in the spool
}

// Follow keeps one watch stream open until ctx ends. It verifies everything that arrives, as if it came from disk: a
// broker can only deliver signed statements, and take access away. It stops on a removed host.
func (f *Follower) Follow(ctx context.Context) {
	pause := firstPause
	var after *uint64
	var logged string
	var logAgain time.Duration
	defer f.connection.stop()
	for ctx.Err() == nil && !f.RemovalStored {
		before := after
		attempt, end := context.WithCancelCause(ctx)
		f.connection.begin(end)
		err := f.followOnce(attempt, &after)
		end(err)
		if err = context.Cause(attempt); ctx.Err() != nil {
			return
		}
		f.regainContact(ctx, err)
		if after != before { // a broker sent something: the next attempt comes soon
			pause = firstPause
		}
		if why := fmt.Sprint(err, causeOf(err)); why != logged || f.Clock.Boot() > logAgain {
			f.Log.Warn("not following a broker", "error", err, "cause", causeOf(err))
			logged, logAgain = why, f.Clock.Boot()+clock.LogPause
		}
		pause = f.waitToDial(ctx, pause, err)
	}
}

// causeOf returns the error that a refusal wraps: which key, which line, which errno. It may be nil.
func causeOf(err error) error {
	var refusal *broker.Error
	if !errors.As(err, &refusal) {
		return nil
	}
	return refusal.Err
}

// followOnce connects to a broker of the present policy, enrols the host if that is still to do, and reads the stream
// until it breaks or the policy names other brokers.
func (f *Follower) followOnce(ctx context.Context, after **uint64) error {
	s := f.Ledger.Facts()
	client, err := f.Uplink.Open(ctx, link.Route{Brokers: s.Chain.Current().Brokers, Address: f.Broker, Skip: f.Skip,
		Blocks: f.Blocks.Digest()}, f.Identity)
	if err != nil {
		return err
	}
	defer client.Close()
	if err := f.checkNotACopy(ctx, client); err != nil {
		return err
	}
	submitter := f.newSubmitter(client)
	submit := submitter.submit
	if err := f.EnrolOnce(ctx, submit); err != nil {
		return fmt.Errorf("%w: %w", errEnrolment, err)
	}
	proveCtx, cancelProve := context.WithTimeout(ctx, proveTimeout)
	f.ProveNewRecord(client.RecordOnce(proveCtx))
	cancelProve()
	stream, err := client.Watch(ctx, *after, &f.States)
	if err != nil {
		return err
	}
	defer stream.Close()
	ctx, stop := context.WithCancel(ctx)
	var posting sync.WaitGroup
	posting.Go(func() { f.Reports.Send(ctx, submit) })
	defer posting.Wait()
	defer stop()
	listing := &Listing{Whole: *after == nil, Record: client.Record(ctx), beganAt: f.Clock.Boot()}
	limiter := NewFrameLimiter(f.Clock)
	for {
		limiter.Wait(ctx)
		frame, err := f.handleNext(stream, listing)
		if err != nil {
			return f.PrepareReconnect(err, after)
		}
		submitter.noteFrame(frame)
		if f.connection.tookFrame(frame.Beat != 0, f.Clock.Boot()) {
			f.StateChanged.Set()
		}
		*after = stream.Position()
		if frame.Policy != nil && f.Ledger.Facts().Chain.Ref() != s.Chain.Ref() && listing.Done {
			return errPolicyChanged
		}
	}
}

// PrepareReconnect decides what the next stream begins with: the whole list again, or another broker.
func (f *Follower) PrepareReconnect(why error, after **uint64) error {
	switch {
	case errors.Is(why, ErrStartOver):
		*after, f.diskFailedAt = nil, 0
	case errors.Is(why, ErrOldEpoch), errors.Is(why, ErrInvalidRemoval):
		f.Skip++
	}
	return why
}

// Listing is which grants a stream has named so far. A stream that began at the beginning names all live grants. When
// that list is complete, a live grant that is not on it has ended while this host had no stream.
type Listing struct {
	Whole  bool
	Done   bool
	listed map[broker.Stem]bool

	beganAt    time.Duration // boottime
	skippedAny bool          // this host did not take one of its frames
	lacksEnd   bool          // that frame may have been an end which the list does not make up for

	Record audit.Source // the record of the broker
	Shown  bool         // the broker has shown the restore that this host knows, or a later one that was accepted
}

// HandleFrame handles one frame.
func (f *Follower) HandleFrame(frame watch.Frame, l *Listing) error {
	if frame.Index == nil && (frame.Policy != nil || frame.Dossier != nil) {
		l.Whole = true // the broker did not know our position and starts from the beginning
	}
	if (frame.Dossier != nil || frame.Beat != 0) && !l.Shown {
		if s := f.Ledger.Facts(); s.Epoch.MustBeShown(s.Chain) {
			return ErrOldEpoch
		}
		l.Shown = true
	}
	switch {
	case frame.Policy != nil:
		return f.skipError(f.TakePolicy(*frame.Policy), false, l)
	case frame.Announced != nil:
		return f.skipError(f.takeAnnounced(*frame.Announced, false), false, l)
	case frame.Restore != nil:
		err := f.TakeRestore(*frame.Restore)
		l.Shown = err == nil
		return err
	case frame.CopyAt.IsValid():
		f.seenCopy.Store(&seenCopy{frame.CopyAt, f.Clock.Boot()})
	case frame.Blocks != nil:
		f.takeBlocks(*frame.Blocks)
	case frame.Removal != nil:
		return f.TakeRemoval(*frame.Removal)
	case frame.Dossier != nil:
		if l.listed == nil {
			l.listed = map[broker.Stem]bool{}
		}
		l.listed[frame.Dossier.Stem()] = true
		return f.skipError(f.TakeDossier(*frame.Dossier), frame.Dossier.Ended != nil, l)
	case frame.Ended != nil:
		return f.skipError(f.TakeEnded(frame.Ended.Request,
			spool.Tombstone{How: spool.HowEnded(frame.Ended.How), At: frame.Ended.At, Span: frame.Ended.Span}), true, l)
	case frame.Beat != 0 && f.diskWorksAgain():
		return ErrStartOver
	case frame.Beat != 0:
		l.noteIndex(f, frame.Index)
		if err := f.followAnnounced(); err != nil {
			return err
		}
		f.warnOfDelay()
		if f.skipped.mayLackEnd {
			return nil // the beat is no contact
		}
		if err := f.TakeCheckpoint(frame.Checkpoint, l.Record); err != nil {
			return nil // it was logged there: the beat is no contact
		}
		f.Rules.Store(int64(frame.Rules))
		return f.TakeBeat(frame.Beat)
	}
	return nil
}

// noteIndex notes the log index that a broker has reached. At the end of the first whole list it ends the grants that
// are not on it, unless that broker is behind an index that this host has seen before: such a grant may then be live.
func (l *Listing) noteIndex(f *Follower, index *uint64) {
	if index == nil {
		return
	}
	behind := *index < f.ReachedIndex
	if l.Whole && !l.Done && !behind {
		f.EndUnlisted(l.listed)
		f.listTaken(l)
	}
	l.Done = true
	f.ReachedIndex = max(f.ReachedIndex, *index)
}

// writeContact writes the time of the last contact and the log index, at most once a second: a broker chooses how
// often it sends beats.
func (f *Follower) writeContact(contact statement.Time) {
	now := f.Clock.Boot()
	if f.contactWrittenAt != 0 && now-f.contactWrittenAt < writePause {
		return
	}
	f.contactWrittenAt = now
	f.Spool.Lock()
	err := errors.Join(f.Spool.PutTime(spool.ContactFile, contact),
		f.Spool.PutNumber(spool.LogIndexFile, f.ReachedIndex))
	f.Spool.Unlock()
	f.noteDisk(err)
	if err != nil && !f.Throttle.Recently("note", clock.LogPause) {
		// the next agent uses the older one on disk
		f.Log.Error("how fresh the last word is was not kept on disk", "error", err)
	}
}

// TakePolicy adds a revision to the chain. It refuses and logs one that does not follow. After a fork nothing starts
// on this host any more.
func (f *Follower) TakePolicy(p statement.Proof) error {
	s := f.Ledger.Facts()
	next, err := s.Chain.Advance(p)
	var fork *policy.Fork
	switch {
	case errors.Is(err, policy.ErrKnown):
		return nil
	case errors.Is(err, policy.ErrAnnounced):
		return f.takeAnnounced(p, true)
	case errors.Is(err, policy.ErrGap) && f.announced != nil:
		return nil // it follows the announced revision, and is requested again after that one
	case errors.As(err, &fork):
		if !f.Throttle.Recently("fork", clock.LogPause) {
			f.Log.Error("GRANTING STOPS: policy forked", "error", err)
		}
		f.Ledger.Lock()
		f.Ledger.Halt = err
		f.Ledger.Unlock()
		f.Spool.Lock()
		defer f.Spool.Unlock()
		return f.Spool.PutFork(fork)
	case err != nil:
		f.warnOfPolicy(p.Payload, err)
		if !f.Throttle.Recently("policy\x00"+err.Error(), writePause) {
			f.Log.Error("policy revision refused", "error", err)
		}
		return nil
	}
	return f.followPolicy(next)
}

// followPolicy stores a verified policy and uses it from now on.
func (f *Follower) followPolicy(next policy.Chain) error {
	s := f.Ledger.Facts()
	f.Spool.Lock()
	var err error
	if !maps.Equal(s.Chain.Current().Brokers, next.Current().Brokers) {
		// a broker that was removed from the policy may have named any index, and the others must not seem behind it
		f.ReachedIndex = 0
		err = f.Spool.PutNumber(spool.LogIndexFile, 0)
	}
	err = errors.Join(err, f.Spool.PutPolicy(next), f.removeAnnounced())
	halt := errors.Join(f.Spool.CheckNewest(next), f.Spool.CheckForks(next))
	f.Spool.Unlock()
	if spool.IsDiskError(err) {
		f.HandleDiskError(err) // the policy is written once the disk works, but what it takes away ends now
	} else if err != nil {
		return err
	}
	f.adoptPolicy(next, halt)
	f.forgetRefusedPolicy()
	f.Log.Info("policy followed", "revision", next.Ref().Revision)
	f.PolicyChanged.Set()
	return nil
}

// adoptPolicy proves every dossier again. A grant that was proved before and is not any more ends for ever, as it
// does on brokers.
func (f *Follower) adoptPolicy(chain policy.Chain, halt error) {
	var lost []*Entry
	f.Ledger.Lock()
	f.Ledger.Chain, f.Ledger.Halt = chain, halt
	for _, e := range f.Ledger.Entries {
		if e.Ended != nil {
			continue
		}
		held := e.Refused == nil
		e.Proof = Prove(chain, e.Dossier, f.Ledger.Host)
		if held && e.Refused != nil && broker.KindOf(e.Refused) != broker.Unavailable {
			lost = append(lost, e)
		}
	}
	f.Ledger.Unlock()
	for _, e := range lost {
		if err := f.EndForGood(e, spool.EndedHow(broker.EndedByRevoke)); err != nil {
			f.Log.Error("end not kept on disk", "error", err)
		}
	}
	f.Wake.Set()
}

// TakeDossier adds what a broker shows to what is known of the same request. A dossier that proves nothing yet is
// stored too: a policy revision that comes later may change that.
func (f *Follower) TakeDossier(d broker.Dossier) error {
	stem := d.Stem()
	if d.Ended != nil {
		if err := f.TakeEnded(d.Request.Hash(), spool.Tombstone{How: spool.HowEnded(d.Ended.How),
			At: d.Ended.At, Span: d.Span()}); err != nil {
			return err
		}
	}
	// held while disk and ledger change: if the agent read the spool again in between, it would undo one of the two
	f.Spool.Lock()
	defer f.Spool.Unlock()
	f.Ledger.RLock()
	e, known := f.Ledger.Entries[stem]
	f.Ledger.RUnlock()
	if !known && f.IsForgotten(d) {
		return nil
	}
	if known {
		merged, err := broker.Merge(e.Dossier, d)
		if err != nil {
			return nil // another request with the same stem: the first one stays
		}
		if had, has := encodeDossier(e.Dossier), encodeDossier(merged); bytes.Equal(had, has) ||
			len(has) > watch.MaxFrame {
			return nil // nothing new, or larger than any frame of a broker
		}
		d = merged
	}
	diskErr := f.Spool.PutDossier(d)
	if diskErr != nil && !spool.IsFull(diskErr) {
		return diskErr
	}
	if diskErr != nil {
		f.HandleDiskError(diskErr) // the dossier is used now, and written once there is room
	}
	f.Ledger.RLock()
	fresh := f.Ledger.NewEntry(d) // without the write lock, so that answers do not wait for the signatures
	f.Ledger.RUnlock()
	f.Ledger.Lock()
	defer f.Ledger.Unlock()
	if known {
		e.Proof, e.LoggedReason = fresh.Proof, ""
	} else {
		f.Ledger.Entries[stem] = fresh
	}
	f.Ledger.Entries[stem].DossierNotOnDisk = diskErr != nil
	f.Ledger.LogIfClosed(stem, f.Log, f.Clock.Now())
	f.Wake.Set()
	return nil
}

// encodeDossier returns a dossier as the spool stores it.
func encodeDossier(d broker.Dossier) []byte {
	data, _ := json.Marshal(d) // no error: it was read from JSON
	return data
}

// EndUnlisted ends the grants that are not on a broker's whole list of live grants: they ended while this host had no
// stream.
func (f *Follower) EndUnlisted(listed map[broker.Stem]bool) {
	f.Ledger.Each(func(stem broker.Stem, e *Entry) {
		f.Ledger.RLock()
		over := e.IsOver(f.Clock.Now())
		f.Ledger.RUnlock()
		if listed[stem] || over {
			return
		}
		f.Log.Warn("grant is no longer listed by the broker", "grant", stem.Grant())
		if err := f.EndForGood(e, spool.EndedHow(broker.EndedByRevoke)); err != nil {
			f.Log.Error("end not kept on disk", "grant", stem.Grant(), "error", err)
		}
	})
	f.Wake.Set()
}

// TakeBeat notes a contact, unless the clocks of broker and host differ too much.
func (f *Follower) TakeBeat(beat statement.Time) error {
	now := f.Clock.Now()
	skew := now.Sub(beat)
	f.Ledger.Lock()
	f.Ledger.Skew = skew
	f.Ledger.Unlock()
	if skew > maxClockSkew || skew < -maxClockSkew {
		if !f.Throttle.Recently("skew", writePause) { // a broker chooses how often it sends beats
			f.Log.Error("the broker's clock and ours differ too much: its word does not count as fresh", "broker", beat,
				"host", now)
		}
		return nil
	}
	f.Ledger.Lock()
	f.Ledger.Contact = ContactAt(now, f.Clock)
	f.Ledger.Unlock()
	f.writeContact(now)
	return nil
}
