package sealing

import (
	"crypto/fips140"
	"errors"
	"fmt"
	"sync"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/agekey"
)

// limits bound the host resources that recordings use.
type limits struct {
	spool      int64 // bytes of chunks waiting to be sent to the brokers
	keepFree   int64 // bytes of disk kept free for reports, ends of grants and other programs
	recordings int64 // recordings that are open or waiting to be sent
	streams    int64 // the most recorders that may be connected at once
	buffered   int   // bytes of events in memory; above this, chunks are sealed early
}

var defaultLimits = limits{spool: 256 << 20, keepFree: 32 << 20, recordings: 32768, streams: 1024, buffered: 16 << 20}

// shares divides a limited resource among grants. A grant may use only as much as it leaves free. For example, the
// first grant can take half, and a second grant can then take a quarter. So some is always left for a new grant.
type shares struct {
	mu      sync.Mutex // guards the fields; never held during a write
	total   int64
	byGrant map[broker.GrantID]int64
}

func (s *shares) add(grant broker.GrantID, n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byGrant == nil {
		s.byGrant = map[broker.GrantID]int64{}
	}
	s.total += n
	s.byGrant[grant] += n
	if s.byGrant[grant] == 0 {
		delete(s.byGrant, grant)
	}
}

// fits reports whether a grant may use n more of the resource, such as bytes or connections. It may if its usage would
// then be no larger than the part of limit that remains free.
func (s *shares) fits(grant broker.GrantID, n, limit int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byGrant[grant]+n <= limit-s.total-n
}

func (s *shares) used() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.total
}

// Reasons why a recording, or a part of it, cannot be stored.
var (
	errSpoolFull = errors.New("the queue of recordings waiting for the brokers is full")
	errDiskFull  = errors.New("the disk that holds the queue of recordings is full")
	errNoPolicy  = errors.New("the policy lists no recipients to encrypt recordings for")
	errFIPS      = errors.New("pim-hostd runs with fips140=only, which forbids the ciphers that age uses")
)

// anyGrant is a placeholder ID for checking whether a new grant, with no recordings yet, could start one.
const anyGrant broker.GrantID = "new"

// CanRecord returns an error if a recording that started now would be lost. It never blocks on a disk write.
func (s *Sealer) CanRecord() error {
	if s.recipients() == nil {
		return nil
	}
	return s.checkStart(anyGrant)
}

// cannotSeal returns an error if no chunk can be sealed, regardless of free space.
func (s *Sealer) cannotSeal() error {
	if err := s.broken.Load(); err != nil {
		return *err
	}
	if fips140.Enforced() {
		return errFIPS
	}
	return nil
}

// checkStart returns an error if a new recording under the grant would be lost.
func (s *Sealer) checkStart(grant broker.GrantID) error {
	if err := s.cannotSeal(); err != nil {
		return err
	}
	if s.c.Socket == nil {
		return errors.New("pim-hostd could not create the socket for recorders")
	}
	if _, err := agekey.Parse(s.recipients()...); err != nil {
		return fmt.Errorf("a recipient in the policy is not a valid age key: %w", err)
	}
	if !s.recordings.fits(grant, 1, s.limits.recordings) {
		return errSpoolFull
	}
	return s.checkCapacity(grant, s.limits.spool/256, false)
}

// checkCapacity returns an error if there is no space to queue a chunk of the given size.
//
// Set isSmall for a recording's final chunk if it contains no recorded data. Such a chunk may exceed the limits
// slightly. So even when the queue is full, a recording can still be ended with a note that data is missing.
func (s *Sealer) checkCapacity(grant broker.GrantID, size int64, isSmall bool) error {
	limit := s.limits.spool
	if isSmall {
		limit += limit / 16
	}
	// Limit the size of the journal's files too. A file is deleted only once all its chunks are sent, so a few unsent
	// chunks can keep much more on disk.
	if !s.spooled.fits(grant, size, limit) || s.journal.size.Load() >= 2*limit {
		return errSpoolFull
	}
	return s.checkDisk(isSmall)
}

func (s *Sealer) checkDisk(isSmall bool) error {
	disk, err := s.c.AgentDir.Statfs()
	if err != nil {
		return fmt.Errorf("cannot check the disk that holds the queue of recordings: %w", err)
	}
	keep := s.limits.keepFree
	if isSmall {
		keep -= keep / 4
	}
	if disk.Blocks > 0 && disk.Bfree*uint64(disk.Bsize) < uint64(keep) { // some file systems report no block counts
		return errDiskFull
	}
	return nil
}
