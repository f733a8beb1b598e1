package sealing

import (
	"errors"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/pam/system"
)

// This file handles recorders that disappear. A recorder sends an End event whenever it can, even after a hang-up or
// SIGTERM. Without that event, part of the session may be unrecorded, so the recording is marked as having a gap. The
// exception is when ending a grant killed the recorder together with its session.
//
// The caller of each function in this file holds Sealer.mu.

// returnWait is how long a recorder may take to connect to a new agent.
const returnWait = 45 * time.Second

var (
	errRecorderGone  = errors.New("its recorder exited unexpectedly")
	errRecorderAway  = errors.New("its recorder did not reconnect")
	errGoneMeanwhile = errors.New("its recorder exited while pim-hostd was not running")
)

// recorderLeft ends a recording whose recorder disconnected without sending an End event. If recording is required, it
// also ends the session.
func (s *Sealer) recorderLeft(c *chain, grants []broker.Stem) {
	if slices.ContainsFunc(grants, s.endedEarly) {
		s.abort(c, "its grant ended", false)
		return
	}
	s.endIfRequired(c, errRecorderGone)
	s.abort(c, errRecorderGone.Error(), true)
}

// endedEarly reports whether a grant or its extension was ended early, for example by a revocation. In that case, a recorder
// may be killed before it can send its End event. That does not happen on normal expiry, because the session then gets
// a hang-up signal first, or continues under an extension.
func (s *Sealer) endedEarly(stem broker.Stem) bool {
	g, _ := s.c.Host.Lookup(stem)
	return g.EndedEarly() || s.agent.HasLostExtension(stem)
}

// checkRecorder handles a recording whose recorder has not reconnected since the agent restarted. It ends the recording
// if the recorder's process is gone, or if returnWait has passed.
func (s *Sealer) checkRecorder(c *chain) {
	why := errGoneMeanwhile
	if stat, err := system.ReadStat(c.Recorder.PID); err == nil && stat.Process == c.Recorder {
		why = errRecorderAway
		if s.c.Clock.Boot()-c.since < returnWait {
			return
		}
	}
	s.endIfRequired(c, why)
	s.abort(c, why.Error(), true)
}

// endIfRequired ends the recording's session if its role requires recording, and reports whether it did.
func (s *Sealer) endIfRequired(c *chain, why error) bool {
	session, isRunning := s.running(c.Session)
	if !isRunning || session.Record != policy.RecordRequired {
		return false
	}
	if c.stream != nil {
		c.stream.stop(why)
	}
	s.agent.EndSession(c.Session, why.Error())
	return true
}
