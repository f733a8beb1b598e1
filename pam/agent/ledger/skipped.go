package ledger

import (
	"errors"
	"time"

	"pim-ssh/broker/watch"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/doctor/finding"
)

// If this host cannot process a frame (a message from the broker), it keeps the stream open, because a revocation may
// come next. It skips the frame, reports a finding, and later requests the full list of grants again.
//
// The skipped frame may itself have been a revocation. So until the full list has arrived, the host counts as offline,
// whatever heartbeats it gets. It then ends every grant that it does not find in that list, even if it could not read
// some of the entries.

// Pauses before the whole list is requested again.
const (
	relistSoon  = 10 * time.Second // used if a skipped frame may have been a revocation
	relistLater = time.Hour        // used otherwise; long, because the same frame will probably fail again
)

// skipped tracks the frames that this host has skipped since the last full list. Times are boottimes, and 0 means
// never.
type skipped struct {
	mayLackEnd      bool
	firstAt         time.Duration // when the first frame was skipped
	policyRefusedAt time.Duration // when a policy revision was last refused
	relistedAt      time.Duration // when the full list of grants was last requested because of a skipped frame or refused revision
}

// Skip takes the place of Take for a frame that cannot be decoded.
func (s *Stream) Skip(bad *watch.BadFrame) {
	s.skip(bad, !bad.InList || s.listDone || !s.fromBeginning)
}

// skipIfFailed handles the result of applying a frame. It returns ErrStartOver unchanged, which ends the stream. For
// any other error it records the frame as skipped and returns nil. mayBeEnd says whether the frame may have ended a
// grant.
func (s *Stream) skipIfFailed(err error, mayBeEnd bool) error {
	if err == nil || errors.Is(err, ErrStartOver) {
		return err
	}
	s.skip(err, mayBeEnd)
	return nil
}

func (s *Stream) skip(why error, mayBeEnd bool) {
	r := s.receiver
	l := s.receiver.ledger
	s.skippedAny = true
	if r.skipped.firstAt == 0 {
		r.skipped.firstAt = l.clock.Boot()
	}
	if mayBeEnd {
		s.mayLackEnd = true
		r.skipped.mayLackEnd = true
	}
	l.warnOfSkipped(why)
	if !r.throttle.Recently("skipped", clock.LogPause) {
		l.log.Error("skipped an update from the broker; later updates are still processed", "error", why)
	}
}

// mustRelist reports whether it is time to request the full list of grants again.
func (r *Receiver) mustRelist() bool {
	now := r.ledger.clock.Boot()
	s := &r.skipped
	overdue := func(since time.Duration) bool { return since != 0 && now-max(since, s.relistedAt) > relistLater }
	soon := s.mayLackEnd && (s.relistedAt == 0 || now-s.relistedAt > relistSoon)
	if !soon && !overdue(s.firstAt) && !overdue(s.policyRefusedAt) {
		return false
	}
	s.relistedAt = now
	return true
}

// forgetSkipped is called after a full list, which makes up for the frames that were skipped before it.
func (s *Stream) forgetSkipped() {
	r := s.receiver
	r.skipped.mayLackEnd = s.mayLackEnd
	if !s.skippedAny {
		r.skipped.firstAt = 0
		r.ledger.clearWarning(finding.FrameSkipped)
	}
	if r.skipped.policyRefusedAt < s.beganAt {
		r.forgetRefusedPolicy()
	}
}

func (r *Receiver) forgetRefusedPolicy() {
	r.skipped.policyRefusedAt = 0
	r.ledger.clearWarning(finding.PolicyRefused)
}
