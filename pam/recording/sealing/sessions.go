package sealing

import (
	"cmp"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/recording"
	"pim-ssh/pam/recording/protocol"
	"pim-ssh/pam/system"
)

// What one session may send. Every process in it can connect, so a recorder's own budget is not relied on.
const (
	sessionBurst   = 4 * protocol.Burst // bytes
	sessionRate    = 8 * protocol.Rate  // bytes a second; beyond that the agent reads more slowly
	eventCost      = 64                 // bytes that each event counts more
	sessionStreams = 64                 // at once
	startBurst     = 256                // connections
	startRate      = 25                 // connections a second
)

const (
	// recorderWait is how long after the start of a sudo run its recorder may come.
	recorderWait = 10 * time.Second
	// sessionMemory is how long a session without a recorder is remembered. Its budgets are full again by then.
	sessionMemory = 2 * time.Minute
	// refusalPause is the least time between two anchors for recorders of one session that were refused.
	refusalPause = time.Minute
)

// sessions are the recorded sessions that were lately opened or heard.
type sessions struct {
	mu       sync.Mutex // guards byNumber and each session; it is locked after Sealer.mu, and never held during a write
	byNumber map[uint64]*session
}

type session struct {
	system.Session               // as it was opened
	opened         chan struct{} // closed once it is not pending
	bytes, starts  *rate.Limiter
	streams        int
	usedAt         time.Duration // boottime

	isHeard   bool          // a recorder came
	awaitedBy time.Duration // boottime until which one may come; 0: none need
	isWatched bool          // a login that has had no recorder yet
	busySince time.Duration // boottime since which it runs a program; 0: it runs none
	missed    string        // why something of it is not recorded, until there is an anchor for that
	missedAt  time.Duration // boottime of the last such anchor
}

// withSession calls use with a session's entry, under the lock.
func (s *Sealer) withSession(of system.Session, use func(*session)) {
	s.sessions.mu.Lock()
	defer s.sessions.mu.Unlock()
	e := s.sessions.byNumber[of.N]
	if e == nil {
		e = &session{opened: make(chan struct{}), bytes: rate.NewLimiter(sessionRate, sessionBurst),
			starts: rate.NewLimiter(startRate, startBurst)}
		s.sessions.byNumber[of.N] = e
	}
	if e.IsPending() {
		e.Session = of
		if !of.IsPending() {
			close(e.opened)
		}
	}
	e.usedAt = s.c.Clock.Boot()
	use(e)
}

// header begins the header of a session's recordings. They belong to the grant that allowed the session, whichever grant's
// unit it runs in.
func (e *session) header() recording.Header {
	return recording.Header{Grant: e.AllowedBy().Grant(), Session: e.Name(), Service: e.Service,
		Account: cmp.Or(e.Account, e.Caller, "root"), Began: e.Opened}
}

// SessionOpened notes a session that should have a recording. It does not wait.
func (s *Sealer) SessionOpened(opened system.Session) {
	if opened.Record == policy.RecordNone {
		return
	}
	s.withSession(opened, func(e *session) {
		e.missed = cmp.Or(opened.Unrecorded, e.missed)
		switch {
		case opened.Unrecorded != "":
		case opened.Caller != "":
			e.awaitedBy = s.c.Clock.Boot() + recorderWait
		default: // a login may run no command
			e.isWatched = true
		}
	})
	s.wake.Set()
}

// Missed notes a session that ran already when the policy began to record it. It does not wait.
func (s *Sealer) Missed(running system.Session) {
	s.withSession(running, func(e *session) {
		e.missed = cmp.Or(running.Unrecorded, "the session started before the policy turned recording on")
	})
	s.wake.Set()
}

// checkSessions makes a recording without pieces for each session that lacks one, and reports whether it needs another
// tick. The caller holds mu.
func (s *Sealer) checkSessions() (more bool) {
	var missed []state
	now := s.c.Clock.Boot()
	s.sessions.mu.Lock()
	for n, e := range s.sessions.byNumber {
		if e.awaitedBy != 0 && (e.isHeard || now >= e.awaitedBy) {
			e.awaitedBy = 0
			if !e.isHeard {
				e.missed = cmp.Or(e.missed, "no recorder started")
			}
		}
		if e.missed != "" && (e.missedAt == 0 || now-e.missedAt >= refusalPause) {
			missed = append(missed, state{Header: e.header(), Over: true, Gaps: 1, Why: e.missed})
			e.missed = ""
			e.missedAt = now
		}
		if e.awaitedBy != 0 || e.missed != "" {
			more = true
		} else if e.streams == 0 && !e.isWatched && now-e.usedAt > sessionMemory {
			delete(s.sessions.byNumber, n)
		}
	}
	s.sessions.mu.Unlock()
	for _, st := range missed {
		s.gapCount.Add(1)
		if s.mayReportMissed(st.Header.Grant) {
			s.newChain(st)
		}
	}
	return more
}

// mayReportMissed leaves such anchors room beyond the limit, because the limit may be their cause.
func (s *Sealer) mayReportMissed(grant broker.GrantID) bool {
	return s.recordings.fits(grant, 1, s.limits.recordings+s.limits.recordings/4)
}

// running returns a session as it is now, unless it is over.
func (s *Sealer) running(n uint64) (system.Session, bool) {
	for _, session := range s.agent.Sessions() {
		if session.N == n {
			return session, true
		}
	}
	return system.Session{}, false
}
