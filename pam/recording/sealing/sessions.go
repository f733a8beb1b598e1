package sealing

import (
	"cmp"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/pam/recording/protocol"
	"pim-ssh/pam/system"
)

// Limits for one session. Any process in the session can connect, so the agent does not rely on the recorder's own rate
// limit.
const (
	sessionBurst   = 4 * protocol.Burst // the bytes that a session may send in one burst
	sessionRate    = 8 * protocol.Rate  // bytes a second; beyond that the agent reads more slowly
	eventCost      = 64                 // bytes of overhead charged for each event
	sessionStreams = 64                 // simultaneous connections
	startBurst     = 256                // the connections that a session may open in one burst
	startRate      = 25                 // connections a second
)

const (
	// recorderWait is how long the recorder of a sudo run has to connect.
	recorderWait = 10 * time.Second
	// sessionMemory is how long we keep a session's entry while no recorder is connected. By then the session's rate
	// limiters have refilled, so dropping the entry gives it no extra allowance.
	sessionMemory = 2 * time.Minute
	// refusalPause is the minimum time between two reports of refused recorders in one session.
	refusalPause = time.Minute
)

// sessions holds the Sealer's state for each recorded session, such as its rate limiters. It has only the sessions that
// started recently, or recently had a recorder connected.
type sessions struct {
	// The mutex guards byNumber and its values, and is never held during a write. Code that also needs Sealer.mu must
	// lock that first.
	mu       sync.Mutex
	byNumber map[uint64]*session
}

type session struct {
	system.Session               // the session's state when it was opened
	opened         chan struct{} // closed once the session's target account is known
	bytes, starts  *rate.Limiter
	streams        int
	usedAt         time.Duration // boottime at which this entry was last used

	hasConnected bool          // a recorder has connected
	awaitedBy    time.Duration // boottime by which a recorder must connect; 0 if none is expected
	isWatched    bool          // the session is a login whose recorder has not connected yet
	busySince    time.Duration // boottime at which a running program was first seen in the login; 0 if there is none
	missed       string        // why part of the session was not recorded; cleared once it is reported
	missedAt     time.Duration // boottime at which an unrecorded part was last reported
}

// withSession calls use with the Sealer's state for a session, which it creates if necessary. It holds s.sessions.mu
// during the call.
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

// header returns the initial header for a session's recordings. A session can depend on several grants. The header
// names the grant that allowed the session, even if the session runs in another grant's systemd unit.
func (e *session) header() recording.Header {
	return recording.Header{Grant: e.AllowedBy().Grant(), Session: e.Name(), Service: e.Service,
		Account: cmp.Or(e.Account, e.Caller, "root"), Began: e.Opened}
}

// SessionOpened tells the Sealer that a session has started, so that it can detect a missing recording. It does not
// block.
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
		// For an SSH login, set no deadline for the recorder to connect, because a login without a command (ssh -N)
		// never starts a recorder. Instead, checkLogins detects a login that runs programs without one.
		default:
			e.isWatched = true
		}
	})
	s.wake.Set()
}

// Missed notes a session that was already running when the policy turned recording on. It does not block.
func (s *Sealer) Missed(running system.Session) {
	s.withSession(running, func(e *session) {
		e.missed = cmp.Or(running.Unrecorded, "the session started before the policy turned recording on")
	})
	s.wake.Set()
}

// checkSessions creates an empty recording with a gap for each session that should have been recorded but was not. It
// reports whether another tick is needed. The caller holds mu.
func (s *Sealer) checkSessions() (more bool) {
	var missed []state
	now := s.c.Clock.Boot()
	s.sessions.mu.Lock()
	for n, e := range s.sessions.byNumber {
		if e.awaitedBy != 0 && (e.hasConnected || now >= e.awaitedBy) {
			e.awaitedBy = 0
			if !e.hasConnected {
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

// mayReportMissed checks whether there is capacity to report an unrecorded session, which is done by creating an empty
// recording. For this, the limit on the number of recordings is 25% higher. Otherwise a session that went unrecorded
// because of that limit could not be reported either.
func (s *Sealer) mayReportMissed(grant broker.GrantID) bool {
	return s.recordings.fits(grant, 1, s.limits.recordings+s.limits.recordings/4)
}

// running returns the current state of session n, or false if the session has ended.
func (s *Sealer) running(n uint64) (system.Session, bool) {
	for _, session := range s.agent.Sessions() {
		if session.N == n {
			return session, true
		}
	}
	return system.Session{}, false
}
