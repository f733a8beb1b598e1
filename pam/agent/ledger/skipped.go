package ledger

import (
	"errors"
	"time"

	"pim-ssh/broker/watch"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/doctor/finding"
)

// A frame that this host cannot take does not end the stream, because a revocation may come next. The host skips it,
// says so in its state, and asks for the brokers' whole list again.
//
// What was skipped may have been an end. So no beat counts as contact until a whole list has come: that ends every
// grant which it does not show as live, whatever else in it cannot be read.

// Pauses before the whole list is requested again.
const (
	relistSoon  = 10 * time.Second // since the last such request, when an end may be missing
	relistLater = time.Hour        // since something else was skipped: the same is likely to happen again
)

// skipped is what this host has not taken of the frames since its last whole list. Times are boottimes, and 0 is never.
type skipped struct {
	mayLackEnd      bool
	firstAt         time.Duration // the first frame that was skipped
	policyRefusedAt time.Duration // the last policy revision that was refused
	relistedAt      time.Duration // the last request for the list because of these
}

// Skip takes the place of Take for a frame that cannot be decoded.
func (s *Stream) Skip(bad *watch.BadFrame) {
	s.skip(bad, !bad.InList || s.listDone || !s.fromBeginning)
}

// skipIfFailed skips a frame that was not taken, unless the error asks for a new stream.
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
		s.mayLackEnd, r.skipped.mayLackEnd = true, true
	}
	l.warnOfSkipped(why)
	if !r.throttle.Recently("skipped", clock.LogPause) {
		l.log.Error("skipped an update from the broker; later updates are still processed", "error", why)
	}
}

// mustRelist reports whether it is time to ask for the whole list again.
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

// forgetSkipped forgets what was skipped before a whole list that has just been taken.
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
