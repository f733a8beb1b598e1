package ledger

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/spool"
)

// Store is the ledger together with the spool that keeps it on disk. Load sets Ledger and MaxEnds; the
// other exported fields are needed.
type Store struct {
	Ledger   *Ledger
	Spool    *spool.Spool
	Reports  Reports
	Throttle *clock.Throttle // of what brokers can cause again and again
	Clock    clock.Clock
	Log      *slog.Logger
	Random   io.Reader
	Token    spool.Enrolment
	Wake     clock.Event   // set by each change
	TryDisk  time.Duration // boottime before which a disk that failed is not tried again; guarded by the ledger's lock
	MaxEnds  int           // see Forget

	forgotten    spool.Forgotten // guarded by the spool's lock
	certain      certainTime
	nextExpiryAt time.Duration // boottime; only the loop uses it
}

// Load fills the store with what the spool held when the agent started.
func (s *Store) Load(c spool.Contents) {
	s.Ledger, s.MaxEnds = NewLedger(c, ContactAt(c.Heard, s.Clock)), MaxEnds
	s.forgotten, s.certain = c.Forgotten, certainTime{time: c.Certain, boot: s.Clock.Boot(), writtenAt: c.Certain}
	if c.FloorRemoved {
		s.rewindForgotten(s.Clock.Now())
	}
}

// EndForGood ends a grant for ever, in memory first and then on disk. A second call changes nothing.
func (s *Store) EndForGood(e *Entry, how spool.EndedHow) error {
	t := spool.Tombstone{How: how, At: s.Clock.Now()}
	s.Ledger.Lock()
	if e.Ended != nil {
		s.Ledger.Unlock()
		return nil
	}
	t.Span = e.Dossier.Span()
	e.Ended, e.Unreported = &t, true
	request := e.Dossier.Request.Hash()
	s.Ledger.Ended[request] = t
	s.Ledger.Unlock()
	err := s.WriteTombstone(request, t)
	s.Ledger.Lock()
	e.EndNotOnDisk = err != nil
	s.Ledger.Unlock()
	return err
}

// WriteTombstone writes a tombstone. If the disk refuses it, WriteTombstone deletes the dossier of the same grant to
// make room: without a dossier a later agent opens nothing either.
func (s *Store) WriteTombstone(request statement.Hash, t spool.Tombstone) error {
	s.Spool.Lock()
	defer s.Spool.Unlock()
	err := s.Spool.PutTombstone(request, t)
	if err == nil {
		return nil
	}
	s.Log.Error("end not kept on disk, dropping its dossier", "grant", broker.StemOf(request).Grant(), "error", err)
	err = errors.Join(s.Spool.DropDossier(broker.StemOf(request)), s.Spool.PutTombstone(request, t))
	if err != nil {
		s.HandleDiskError(err)
	}
	return err
}

// RetryTombstone writes the tombstone of an end that is only in memory.
func (s *Store) RetryTombstone(e *Entry) {
	s.Ledger.RLock()
	unkept, t, request := e.EndNotOnDisk, e.Ended, e.Dossier.Request
	s.Ledger.RUnlock()
	if !unkept || s.WriteTombstone(request.Hash(), *t) != nil {
		return
	}
	s.Ledger.Lock()
	e.EndNotOnDisk = false
	s.Ledger.Unlock()
}

// diskPause is the time between two tries to write to a disk that failed.
const diskPause = time.Second

// HandleDiskError notes whether the spool can be written. err is the result of a write that must not get lost; nil
// when it succeeded.
func (s *Store) HandleDiskError(err error) {
	roomy := spool.IsFull(err) && s.Spool.ReservedBytes() >= spool.MinReserve
	s.Ledger.Lock()
	before, was := s.Ledger.Disk, s.Ledger.Roomy
	s.Ledger.Disk, s.Ledger.Roomy = nil, roomy
	if err != nil {
		s.Ledger.Disk = fmt.Errorf("its spool cannot be written: %w", err)
		s.TryDisk = s.Clock.Boot() + diskPause
	}
	s.Ledger.Unlock()
	switch {
	case roomy && !was:
		s.Log.Error("the spool's disk is full: windows open while there is room for their ends; make room", "error",
			err,
			"left", s.Spool.ReservedBytes()-spool.MinReserve)
	case err != nil && !roomy && (before == nil || was):
		s.Log.Error("granting has stopped on this host until its spool can be written", "error", err)
	case err == nil && before != nil:
		s.Log.Info("the spool can be written again")
		s.writeMissedFiles()
	}
}

// Host returns the name and labels of this host.
func (s *Store) Host() broker.Host {
	s.Ledger.RLock()
	defer s.Ledger.RUnlock()
	return s.Ledger.Host
}

// writeMissedFiles writes what a full disk did not take: policy revisions in their order, and dossiers.
func (s *Store) writeMissedFiles() {
	s.Spool.Lock()
	defer s.Spool.Unlock()
	known := s.Ledger.Facts()
	var errs []error
	for i, proof := range known.Chain.Proofs() {
		if name := spool.PolicyName(uint64(i + 1)); uint64(i+1) > s.Token.Chain.Ref().Revision &&
			!s.Spool.Has(spool.PolicyDir, name) {
			errs = append(errs, s.Spool.PutJSON(proof, spool.PolicyDir, name),
				s.Spool.PutJSON(known.Chain.Ref(), spool.NewestPolicyFile))
		}
	}
	s.Ledger.RLock()
	waiting := map[*Entry]broker.Dossier{}
	for _, e := range s.Ledger.Entries {
		if e.DossierNotOnDisk {
			waiting[e] = e.Dossier
		}
	}
	s.Ledger.RUnlock()
	for e, dossier := range waiting {
		err := s.Spool.PutDossier(dossier)
		s.Ledger.Lock()
		e.DossierNotOnDisk = err != nil
		s.Ledger.Unlock()
		errs = append(errs, err)
	}
	s.Spool.Reserve() // last: on a disk that is nearly full the reserve would take the room of the files above
	if err := errors.Join(errs...); err != nil {
		s.HandleDiskError(err)
	}
}

// RevokeAll ends for ever all grants that are not over and for which ends returns true. It calls ends under the
// ledger's lock.
func (s *Store) RevokeAll(ends func(*Entry) bool) {
	s.Ledger.Each(func(stem broker.Stem, one *Entry) {
		s.Ledger.RLock()
		void := !one.IsOver(s.Clock.Now()) && ends(one)
		s.Ledger.RUnlock()
		if !void {
			return
		}
		if err := s.EndForGood(one, spool.EndedHow(broker.EndedByRevoke)); err != nil {
			s.Log.Error("end not kept on disk", "grant", stem.Grant(), "error", err)
		}
	})
	s.Wake.Set()
}

// Removed returns who removed this host and why; nil if it was not removed.
func (s *Store) Removed() error {
	s.Ledger.RLock()
	defer s.Ledger.RUnlock()
	return s.Ledger.Removed
}

// NewHead begins a statement by this host.
func (s *Store) NewHead(kind statement.Kind, life statement.Seconds) (statement.Head, error) {
	nonce := make([]byte, 16)
	if _, err := io.ReadFull(s.Random, nonce); err != nil {
		return statement.Head{}, errors.Join(errors.New("nonce"), err)
	}
	now := s.Clock.Now()
	known := s.Ledger.Facts()
	return statement.Head{V: statement.Version, Kind: kind, Deployment: known.Chain.Deployment(),
		Policy: known.Chain.Ref(), Host: known.Host.Name,
		Nonce: hex.EncodeToString(nonce), Created: now, NotAfter: now.Add(life)}, nil
}

// AccountOf returns the own account of a grant's holder; "" for a grant that is not known.
func (s *Store) AccountOf(grant string) statement.Account {
	s.Ledger.RLock()
	defer s.Ledger.RUnlock()
	if e := s.Ledger.Entries[broker.GrantID(grant).Stem()]; e != nil {
		return e.Grant.Account
	}
	return ""
}

// IsRemoved reports whether an operator removed this host from the deployment.
func (s *Store) IsRemoved() bool { return s.Removed() != nil }

// Snapshot returns what is known at this moment.
func (s *Store) Snapshot() Snapshot {
	return Snapshot{Facts: s.Ledger.Facts(), Moment: s.Clock.Moment()}
}
