package ledger

import (
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/spool"
)

// certainTime is a time that has come even if this host's wall clock is wrong: the newest on which the host and a
// broker agreed, plus what has passed since on the clock that nobody sets. Only the loop uses it.
type certainTime struct {
	time      statement.Time // 0: no broker has agreed yet
	boot      time.Duration  // the same moment on the boottime clock
	writtenAt statement.Time
}

// AdvanceCertainTime keeps the certain time. It also lowers the newest time seen if only this host's clock ever showed
// that time, and a broker agrees with the clock now: a clock that was ahead for a while must not keep everybody out
// until its time comes. It never goes below the certain time, so a broker and a clock that is set back reopen nothing.
func (s *Store) AdvanceCertainTime() {
	m, known, c := s.Clock.Moment(), s.Ledger.Facts(), &s.certain
	passed := (m.Boot - c.boot).Truncate(time.Second)
	if c.boot += passed; c.time != 0 {
		c.time = c.time.Add(statement.Seconds(passed / time.Second))
	}
	if known.Contact.Wall > c.time {
		c.time, c.boot = known.Contact.Wall, m.Boot
	}
	c.time = min(c.time, max(known.Floor, m.Now()))
	agrees := known.Contact.Wall != 0 && m.Boot-known.Contact.Boot <= StrictBound &&
		m.Wall.Sub(known.Contact.Wall.Std()).Abs() <= StrictBound
	if latest := m.Now().Add(clock.MaxBehind); agrees && c.time <= latest && latest < known.Floor {
		s.lowerNewestTime(known.Floor, max(m.Now(), c.time))
	}
	if c.time.Sub(c.writtenAt) >= clock.MaxBehind/2 || c.time < c.writtenAt {
		c.writtenAt = c.time
		s.Spool.Lock()
		defer s.Spool.Unlock()
		_ = s.Spool.PutTime(spool.CertainTimeFile, c.time) // the write of the newest time reports a disk that fails
	}
}

func (s *Store) lowerNewestTime(from, to statement.Time) {
	s.Log.Warn("this machine's clock was ahead and agrees with the brokers again", "was", from, "now", to)
	s.Ledger.Lock()
	s.Ledger.NewestTime = to
	s.Ledger.Unlock()
	s.Spool.Lock()
	err := s.Spool.PutTime(spool.NewestTimeFile, to)
	s.Spool.Unlock()
	s.HandleDiskError(err)
	s.rewindForgotten(to)
}

// rewindForgotten corrects what was forgotten under a time that turned out wrong.
func (s *Store) rewindForgotten(now statement.Time) {
	s.Spool.Lock()
	defer s.Spool.Unlock()
	if !s.Spool.Has(spool.ForgottenFile) {
		return
	}
	s.forgotten.Rewind(now)
	if err := s.Spool.PutForgotten(s.forgotten); err != nil {
		s.Log.Error("correction of forgotten ends not kept on disk", "error", err)
	}
}
