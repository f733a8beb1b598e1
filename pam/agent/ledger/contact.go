package ledger

import (
	"cmp"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

// Contact is the time of the last valid heartbeat from a broker. The zero value means that there has been none. It
// holds the boottime as well as the wall time, so that setting the wall clock back cannot make the contact look more
// recent.
type Contact struct {
	Wall statement.Time
	Boot time.Duration // the time of the contact on this boot's boottime clock
}

// contactAt returns the Contact for a past wall time, such as one that was saved before a restart. It derives the
// boottime from how long ago that was by the wall clock.
func contactAt(wall statement.Time, clock clock.Clock) Contact {
	age := max(0, clock.Wall().Sub(wall.Std()))
	return Contact{Wall: wall, Boot: clock.Boot() - age}
}

// contactFile, in /run, holds the boottime of the last contact with a broker. With it, a restarted agent can tell how
// long ago that was without trusting the wall clock. The file is lost at a reboot.
const contactFile = "last-contact.json"

func (l *Ledger) loadContact(inAgentDir statement.Time) (Contact, error) {
	boot, err := l.loadBoottime(contactFile, inAgentDir, contactAt(inAgentDir, l.clock).Boot)
	return Contact{Wall: inAgentDir, Boot: boot}, err
}

// takeHeartbeat handles a broker's heartbeat. A heartbeat with a log index also marks the end of the broker's list of
// grants; see completeList.
//
// The heartbeat normally updates the time of the last contact. It does not if this host may have missed a revocation,
// is behind the broker's policy, cannot verify the broker's audit log, or disagrees with the broker's clock.
func (s *Stream) takeHeartbeat(frame watch.Frame) error {
	r := s.receiver
	l := r.ledger
	s.checkpoint = cmp.Or(frame.Checkpoint, s.checkpoint)
	if frame.Index != nil {
		s.completeList(*frame.Index)
	}

	if err := r.followAnnounced(); err != nil {
		return err
	}
	r.warnOfDelay()
	if r.skipped.mayLackEnd {
		return nil // the skipped frame was already logged
	}
	if r.takeCheckpoint(s.checkpoint, s.auditLog) != nil {
		return nil // takeCheckpoint has logged the error
	}
	awaitsStewardsDelay := r.announced != nil && r.announced.inForce && r.announced.byStewards
	if awaitsStewardsDelay {
		// This host is waiting out the delay of a policy revision that the brokers already use, and may have missed
		// later revisions too. Their delays are measured from the last contact, so leave that time unchanged. Otherwise
		// the host would have to wait a full delay for each of them.
		return nil
	}

	now := l.clock.Now()
	skew := now.Sub(frame.Beat)
	contact := contactAt(now, l.clock)
	isContact := max(skew, -skew) <= broker.MaxAhead

	l.mu.Lock()
	l.skew = skew
	l.rules = int64(frame.Rules)
	if isContact {
		l.contact = contact
	}
	l.mu.Unlock()

	if isContact {
		r.saveContact(contact)
	} else if !r.throttle.Recently("skew", writePause) {
		l.log.Error("the clocks of this host and the broker differ too much; treating this broker as unreachable", "broker", frame.Beat, "host", now)
	}

	hasOtherBrokers := len(l.Chain().Current().Brokers) > 1
	if !isContact && hasOtherBrokers && l.clock.Boot()-s.beganAt > skewPatience {
		return ErrClocksDiffer
	}
	return nil
}

// skewPatience is how long the host stays with a broker whose clock disagrees with the host's, before it tries another
// broker. If the host's own clock is wrong, every broker will disagree. So the host must stay long enough to receive
// revocations and send reports.
const skewPatience = 12 * time.Second

// writePause rate-limits the disk writes and log lines that a broker's messages can trigger: at most one of each kind
// per writePause.
const writePause = time.Second

// saveContact saves the time of the last contact with a broker, and the log index. Because it writes after every
// heartbeat, it also makes the agent notice a failing disk within seconds.
func (r *Receiver) saveContact(contact Contact) {
	l := r.ledger
	now := l.clock.Boot()
	if r.contactSavedAt != 0 && now-r.contactSavedAt < writePause {
		return
	}
	r.contactSavedAt = now
	l.saveBoottime(contactFile, contact.Wall, contact.Boot)
	l.logIfInvalid(l.agentDir.PutTime(storage.ContactFile, contact.Wall))
	if r.savedIndex != r.reachedIndex {
		r.savedIndex = r.reachedIndex
		l.logIfInvalid(l.agentDir.PutNumber(storage.LogIndexFile, r.reachedIndex))
	}
}

// strictLimit is how recently the host must have heard from a broker to start a session for a role with `offline:
// strict`. It is three heartbeat intervals.
const strictLimit = 15 * time.Second
