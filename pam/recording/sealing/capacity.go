package sealing

import (
	"crypto/fips140"
	"errors"
	"fmt"
	"sync"

	"filippo.io/age"

	"pim-ssh/broker"
)

// limits bound what recordings take of the host.
type limits struct {
	spool      int64 // bytes of pieces that wait for brokers
	keepFree   int64 // bytes of the disk that are left to reports, ends and everybody else
	recordings int64 // that are open, or wait for brokers
	streams    int64 // connections of recorders
	buffered   int   // bytes of events in memory; beyond that pieces are sealed early
}

var defaultLimits = limits{spool: 256 << 20, keepFree: 32 << 20, recordings: 32768, streams: 1024, buffered: 16 << 20}

// shares divides a limit among grants. No grant may have more than is left, so the first gets half at most, the second
// half of the rest, and a new one always finds some.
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

// fits reports whether a grant may have n more.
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

// Why something is not recorded.
var (
	errSpoolFull = errors.New("the queue of recordings waiting for the brokers is full")
	errDiskFull  = errors.New("the disk that holds the queue of recordings is full")
	errNoPolicy  = errors.New("the policy lists no recipients to encrypt recordings for")
	errFIPS      = errors.New("pim-hostd runs with fips140=only, which forbids the ciphers that age uses")
)

// anyGrant stands for a grant that has nothing yet.
const anyGrant broker.GrantID = "new"

// CanRecord returns why a recording that began now would be lost. It does not wait for a write.
func (s *Sealer) CanRecord() error {
	if s.recipients() == nil {
		return nil
	}
	return s.checkStart(anyGrant)
}

// cannotSeal returns why no piece can be made, whatever room there is.
func (s *Sealer) cannotSeal() error {
	if err := s.broken.Load(); err != nil {
		return *err
	}
	if fips140.Enforced() {
		return errFIPS
	}
	return nil
}

// checkStart returns why a new recording under a grant would be lost.
func (s *Sealer) checkStart(grant broker.GrantID) error {
	if err := s.cannotSeal(); err != nil {
		return err
	}
	if s.c.Socket == nil {
		return errors.New("pim-hostd could not create the socket for recorders")
	}
	for _, r := range s.recipients() {
		if _, err := age.ParseX25519Recipient(string(r)); err != nil {
			return fmt.Errorf("a recipient in the policy is not a valid age key: %w", err)
		}
	}
	if !s.recordings.fits(grant, 1, s.limits.recordings) {
		return errSpoolFull
	}
	return s.checkCapacity(grant, s.limits.spool/256, false)
}

// checkCapacity returns why a piece of that size cannot be kept. The piece that ends a recording with a gap is small, and
// gets some room more.
func (s *Sealer) checkCapacity(grant broker.GrantID, size int64, isSmall bool) error {
	limit := s.limits.spool
	if isSmall {
		limit += limit / 16
	}
	// A few pieces that wait can keep many files.
	if !s.spooled.fits(grant, size, limit) || s.journal.size.Load() >= 2*limit {
		return errSpoolFull
	}
	return s.checkDisk(isSmall)
}

func (s *Sealer) checkDisk(isSmall bool) error {
	disk, err := s.c.Spool.Statfs()
	if err != nil {
		return fmt.Errorf("cannot check the disk that holds the queue of recordings: %w", err)
	}
	keep := s.limits.keepFree
	if isSmall {
		keep -= keep / 4
	}
	if disk.Blocks > 0 && disk.Bfree*uint64(disk.Bsize) < uint64(keep) { // some file systems do not count
		return errDiskFull
	}
	return nil
}
