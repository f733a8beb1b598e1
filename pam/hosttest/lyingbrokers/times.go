package lyingbrokers

import (
	"time"

	"pim-ssh/broker/brokertest/model"
)

// The tolerances that the manual documents, in seconds.
const (
	maxAhead  model.Time = 60 // how far two clocks may differ
	savePause model.Time = 30 // how much older than the clock a time on the host's disk may be
	connected model.Time = 15 // how long a heartbeat shows that a broker agrees with the clock
)

// seenTimes is a lower bound on what a host knows about the time, as dev/host.md describes it.
type seenTimes struct {
	newest  model.Time // the latest time seen; nothing starts while the clock is behind it
	contact model.Time // the host's clock at the last heartbeat

	// certain is the last time on which a broker agreed, plus the boottime since then. Brokers cannot take it back.
	certain   model.Time
	certainAt time.Duration // boottime; zero after a reboot

	// After a reboot, the host has only its wall clock to tell how long ago something happened. If the clock was ever
	// changed, the host cannot enforce a delay, and it cannot enforce an offline limit until the next heartbeat.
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
