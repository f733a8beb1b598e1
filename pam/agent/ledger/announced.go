package ledger

import (
	"errors"
	"fmt"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

// announced is a signed policy revision that takes effect only after a delay, which the policy sets. The delay gives
// stewards time to object. This host adopts the revision only when the brokers have done so and the delay has also
// passed on its own clock. That holds even if an attacker controls the brokers and has stolen signing keys.
//
// If custodians signed the revision, the delay starts when this host first sees it. If stewards signed it, any time
// that the host was offline just before that also counts towards the delay. Stewards' revisions are routine, and a host
// that comes back online would otherwise be unusable for one full delay per missed revision.
type announced struct {
	Proof statement.Proof `json:"proof"`
	Seen  statement.Time  `json:"seen"` // when this host first saw the revision, by the wall clock; used after a reboot
	Boot  string          `json:"boot"` // id of the boot in which Since was read
	// When this host first saw the revision, in boottime, which setting the clock does not change.
	Since statement.Seconds `json:"since"`
	// Offline is subtracted from the delay. It is how long this host had been out of contact with the brokers when it
	// first saw the revision, up to the full delay. It is 0 if custodians signed the revision.
	Offline statement.Seconds `json:"offline,omitzero"`

	delay      time.Duration
	byStewards bool
	inForce    bool // the brokers have already adopted the revision, and sent it as the current policy
}

// takeAnnounced handles a policy revision that takes effect only after a delay. It starts counting the delay, and
// adopts the revision if it is due. inForce says that the brokers have already adopted it. A revision that is invalid
// or needs no delay is ignored.
func (r *Receiver) takeAnnounced(p statement.Proof, inForce bool) error {
	l := r.ledger
	_, err := l.Chain().Advance(p)
	var early *policy.Announced
	if !errors.As(err, &early) {
		return nil
	}

	if r.announced == nil || r.announced.Proof.Hash() != p.Hash() {
		r.announced = l.firstSeen(p, early)
		l.logAnnounced(early, r.announced.remaining(l.clock))
	}

	heldBack := r.announced.inForce
	r.announced.inForce = heldBack || inForce
	err = r.followAnnounced()
	if errors.Is(err, ErrStartOver) && len(early.Stewards) > 0 && !heldBack {
		// The stream is normally restarted, to fetch again the grants that arrived while this host still had the old
		// policy. There are no such grants here, because the host adopted the revision without waiting.
		return nil
	}
	return err
}

// firstSeen returns the state of a delayed policy revision, including when this host first saw it. It saves that time
// to disk, so that restarting the agent does not restart the delay.
func (l *Ledger) firstSeen(p statement.Proof, early *policy.Announced) *announced {
	var noted announced
	data, err := l.agentDir.Read(storage.AnnouncedFile)
	if err != nil || statement.DecodeStrict(data, &noted) != nil || noted.Proof.Hash() != p.Hash() {
		noted = announced{Proof: p, Seen: l.clock.Now(), Boot: l.config.BootID, Since: wholeSeconds(l.clock.Boot())}
		if len(early.Stewards) > 0 {
			noted.Offline = l.timeOffline(early.Delay)
		}
		l.logIfInvalid(l.agentDir.PutJSON(noted, storage.AnnouncedFile))
	}

	if noted.Boot != l.config.BootID {
		noted.Since = wholeSeconds(contactAt(noted.Seen, l.clock).Boot)
	}
	noted.delay = early.Delay.Std()
	noted.byStewards = len(early.Stewards) > 0
	return &noted
}

// timeOffline returns the time since the last contact, up to a limit. It returns the limit for a new host.
func (l *Ledger) timeOffline(limit statement.Seconds) statement.Seconds {
	contact := l.Snapshot().Contact
	if contact.Wall == 0 {
		return limit
	}
	return min(wholeSeconds(l.clock.Boot()-contact.Boot), limit)
}

// remaining returns how much of the revision's delay is left on this host. The result is at most 0 once the delay is
// over.
func (a *announced) remaining(c clock.Clock) time.Duration {
	return a.delay - a.Offline.Std() - (c.Boot() - a.Since.Std())
}

func wholeSeconds(d time.Duration) statement.Seconds { return statement.Seconds(d / time.Second) }

// followAnnounced adopts a delayed policy revision, once the brokers have adopted it and the delay has passed on this
// host. It then returns ErrStartOver, so that the broker sends all grants again. That is needed because grants under
// the new revision could not be verified while the host was waiting.
func (r *Receiver) followAnnounced() error {
	if r.announced == nil || !r.announced.inForce || r.announced.remaining(r.ledger.clock) > 0 {
		return nil
	}
	next, err := r.ledger.Chain().Adopt(r.announced.Proof)
	if err != nil {
		r.announced = nil // the stewards have signed a different revision meanwhile
		return nil
	}
	if err := r.followPolicy(next); err != nil {
		return err
	}
	return fmt.Errorf("policy changed: %w", ErrStartOver)
}
