package ledger

import (
	"errors"
	"time"

	"pim-ssh/broker/protocol/watch"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/finding"
)

// If this host cannot process a frame (a message from the broker), it keeps the stream open, because a revocation may
// come next. It skips the frame, reports a finding, and later requests the full list of grants again.
//
// The skipped frame may itself have been a revocation. In that case the host ignores heartbeats, and so counts as
// offline, until the full list has arrived. The host then ends every grant that is not in the list. An entry that it
// cannot read counts as missing.

// These are the intervals at which the host requests the full list of grants again, after skipping a message from a
// broker.
const (
	relistSoon  = 10 * time.Second // used if a skipped frame may have been a revocation
	relistLater = time.Hour        // used for other skipped messages; long, because the same message will probably fail again
)

// skipped tracks the brokers' messages that this host could not process, since it last received a full list of grants.
// Its times are on the boottime clock, and 0 means never.
type skipped struct {
	mayLackEnd      bool
	firstAt         time.Duration // when the first frame was skipped
	policyRefusedAt time.Duration // when a policy revision was last refused
	relistedAt      time.Duration // when the host last requested the full list of grants to recover from one of these failures
}

// Skip records that a message from the broker could not be decoded. Call it instead of the Take method for such a
// message.
func (s *Stream) Skip(bad *watch.BadFrame) {
	s.skip(bad, !bad.InList || s.listDone || !s.fromBeginning)
}

// skipIfFailed handles err, the result of applying a message from the broker. Only ErrStartOver is returned, which ends
// the stream. Any other error just marks the message as skipped. Set mayBeEnd if the message could have been a
// revocation or another end of a grant.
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

// forgetSkipped is called once a full list of grants has arrived. It forgets the messages that were skipped on earlier
// connections, because the list supersedes them.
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
