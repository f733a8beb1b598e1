package clock

import (
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// Clock is the source of all time, so that tests can set it. All three fields are needed.
type Clock struct {
	Wall  func() time.Time                     // CLOCK_REALTIME, which root may set
	Boot  func() time.Duration                 // CLOCK_BOOTTIME, which nobody can set and which runs during suspend
	After func(time.Duration) <-chan time.Time // a timer
}

// Now is the wall clock in whole seconds, the unit of signed messages.
func (c Clock) Now() statement.Time { return statement.TimeOf(c.Wall()) }

// Tick is a timer for a polling loop. It fires at the next multiple of period on the boottime clock, so that such loops
// wake together: waking the process costs more than most of their work.
func (c Clock) Tick(period time.Duration) <-chan time.Time { return c.After(period - c.Boot()%period) }

// Moment is one reading of both clocks. All checks of one decision use the same moment.
type Moment struct {
	Wall time.Time
	Boot time.Duration
}

// Moment reads both clocks.
func (c Clock) Moment() Moment { return Moment{c.Wall(), c.Boot()} }

// Now is the wall clock in whole seconds, the unit of signed messages.
func (m Moment) Now() statement.Time { return statement.TimeOf(m.Wall) }

// MaxBehind is how far the wall clock may be behind the latest time that this host has seen, before the host refuses
// grants. The tolerance is needed because that time may come from a signed message, which may be dated up to
// broker.MaxAhead in the future.
const MaxBehind statement.Seconds = broker.MaxAhead

// Deadline is an expiry time, expressed on both the wall clock and the boottime clock.
type Deadline struct {
	Wall statement.Time
	Boot time.Duration
}

// Deadline converts a wall clock time to a deadline on both clocks. The boottime deadline is computed from the time
// that is left by the wall clock now.
func (c Clock) Deadline(until statement.Time) Deadline {
	return Deadline{Wall: until, Boot: c.Boot() + until.Std().Sub(c.Wall())}
}

// Remaining returns the time left until a deadline, by whichever clock leaves less. The result is at most 0 once the
// deadline has passed.
func (m Moment) Remaining(d Deadline) time.Duration {
	return min(d.Wall.Std().Sub(m.Wall), d.Boot-m.Boot)
}

// Remaining returns the time from now until a deadline; see Moment.Remaining.
func (c Clock) Remaining(d Deadline) time.Duration { return c.Moment().Remaining(d) }
