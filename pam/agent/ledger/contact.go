package ledger

import (
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/watch"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

// Contact is when this host last had a valid heartbeat from a broker, on both clocks, so that setting the wall clock
// back does not make a contact newer. The zero value means never.
type Contact struct {
	Wall statement.Time
	Boot time.Duration // the time of the contact on this boot's boottime clock
}

// contactAt makes a Contact of a wall time, which may be from before a restart.
func contactAt(wall statement.Time, clock clock.Clock) Contact {
	age := max(0, clock.Wall().Sub(wall.Std()))
	return Contact{Wall: wall, Boot: clock.Boot() - age}
}

// contactFile, in /run, holds the boottime of the last contact with a broker. So setting the clock does not change the
// contact's age even if the agent restarts, as long as the machine does not reboot.
const contactFile = "last-contact.json"

func (l *Ledger) loadContact(inAgentDir statement.Time) (Contact, error) {
	boot, err := l.loadBoottime(contactFile, inAgentDir, contactAt(inAgentDir, l.clock).Boot)
	return Contact{Wall: inAgentDir, Boot: boot}, err
}

// takeBeat handles a heartbeat, which completes the list of grants. It updates the last contact, unless this host may
// have missed a revocation, is behind the broker's policy, or cannot verify the broker's audit log or clock.
func (s *Stream) takeBeat(frame watch.Frame) error {
	r := s.receiver
	l := r.ledger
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
	if r.takeCheckpoint(frame.Checkpoint, s.auditLog) != nil {
		return nil // takeCheckpoint has logged the error
	}
	awaitsStewardsDelay := r.announced != nil && r.announced.inForce && r.announced.byStewards
	if awaitsStewardsDelay {
		// Do not count this heartbeat as contact. The delay of a stewards' revision is measured from the last contact,
		// so this host would then have to wait a full delay again for each further revision that it has missed.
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

// skewPatience is how long the host stays connected to a broker whose clock disagrees with its own, before it tries
// another broker. It does not leave at once, because its own clock may be the wrong one, and it must still receive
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
