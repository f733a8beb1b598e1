package lyingbrokers

import (
	"time"

	"pim-ssh/broker/brokertest/model"
)

// The tolerances that the manual documents, in seconds.
const (
	maxAhead  model.Time = 60 // how far two clocks may differ
	savePause model.Time = 30 // how far the time that the host last saved to disk may lag behind its clock
	connected model.Time = 15 // for this long after a heartbeat, the host's clock counts as confirmed by a broker
)

// seenTimes models the times that a host remembers in order to detect a clock that was set back; see dev/host.md. The
// values are lower bounds, so the real host may remember later times.
type seenTimes struct {
	newest  model.Time // the latest time that the host has seen; no session may start while its clock is earlier
	contact model.Time // the time on the host's wall clock when the last heartbeat arrived

	// certain is a lower bound on the true time, which brokers cannot reduce. It is computed from the last time that a
	// heartbeat confirmed, by adding the time elapsed since then on the boottime clock.
	certain   model.Time
	certainAt time.Duration // the boottime at which the field above was last updated; zero after a reboot

	// These flags track whether the host has lost its ability to measure elapsed time. Across a reboot, it can use only
	// its wall clock. So if the host has rebooted and its wall clock was also changed, it cannot tell whether a
	// revision's delay has passed. Until the next heartbeat, it also cannot tell how long it has been offline, which
	// some roles limit.
	wasSet, hasRebooted, isContactUncertain bool
	contactBeforeBoot                       bool
}

func (t *seenTimes) isBehind(wall model.Time) bool { return wall+maxAhead+savePause < t.newest }

func (t *seenTimes) noteLoop(wall model.Time, boot time.Duration) {
	boot = boot.Truncate(time.Second)
	if t.certain != 0 && t.certainAt != 0 {
		t.certain += model.Time((boot - t.certainAt) / time.Second)
	}
	t.certain = min(max(t.certain, t.contact), max(t.newest-savePause, wall))
	t.certainAt = boot
	if t.contact != 0 && max(wall-t.contact, t.contact-wall) <= connected {
		t.newest = min(t.newest, t.certain)
	}
	t.newest = max(t.newest, wall)
}

func (t *seenTimes) noteContact(wall model.Time) {
	t.contact = wall
	t.contactBeforeBoot = false
	t.isContactUncertain = false
}

func (t *seenTimes) noteStart() { t.certain = max(0, t.certain-savePause) }

func (t *seenTimes) noteReboot() {
	t.certainAt = 0
	t.hasRebooted = true
	t.contactBeforeBoot = true
	t.isContactUncertain = t.wasSet
}

func (t *seenTimes) noteSet() {
	t.wasSet = true
	t.isContactUncertain = t.contactBeforeBoot
}
