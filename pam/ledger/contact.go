package ledger

import (
	"fmt"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
)

// StrictBound is the greatest age of the last contact under `offline: strict`: three beats.
const StrictBound = 15 * time.Second

// StaleError is returned when the last contact is older than a role allows. A retry does not help: somebody has to
// reconnect the host to its brokers.
type StaleError string

func (s StaleError) Error() string { return string(s) }

// StaleHint says what a person can do about a StaleError.
const StaleHint = "pim-ssh host list, and tell an operator that this host is cut off"

// Contact is when this host last had a valid beat from a broker, on both clocks, so that setting the wall clock back
// does not make a contact newer. The zero value means never.
type Contact struct {
	Wall statement.Time
	Boot time.Duration // the same moment on this boot's boottime clock
}

// ContactAt makes a Contact of a wall time, which may be from before a restart.
func ContactAt(wall statement.Time, clock clock.Clock) Contact {
	age := max(0, clock.Wall().Sub(wall.Std()))
	return Contact{Wall: wall, Boot: clock.Boot() - age}
}

// CheckFresh returns an error if the last contact is too old for new starts under a role. Sessions that run continue.
func (c Contact) CheckFresh(offline policy.Offline, m clock.Moment) error {
	bound := StrictBound
	switch offline.Mode {
	case policy.OfflineWindow:
		return nil
	case policy.OfflineGrace:
		bound = offline.Grace.Std()
	}
	if c.Wall == 0 {
		return StaleError(fmt.Sprintf("this host has not heard from a broker yet (offline: %s)", offline.Mode))
	}
	age := max(m.Wall.Sub(c.Wall.Std()), m.Boot-c.Boot)
	if age > bound {
		return StaleError(fmt.Sprintf("this host last heard from a broker %s ago and may start nothing after %s (offline: %s)",
			age.Round(time.Second), bound, offline.Mode))
	}
	return nil
}
