package api

import (
	"errors"

	"pim-ssh/broker"
)

// HintClocks is the hint in errors that a wrong clock can cause. Clients compare it, so its text must not change.
const HintClocks = "check the clocks of this machine and of the broker, correct the wrong one, and run the command again"

// IsClockError reports whether a broker refused a request because its clock differs too much from the caller's. It is
// then worth trying another broker, whose clock may be right.
func IsClockError(err error) bool {
	refusal, is := errors.AsType[*broker.Error](err)
	return is && refusal.Hint == HintClocks
}

// CheckClocks returns an error if a member's clock is so far off that it cannot serve users and hosts.
func (c Cluster) CheckClocks() error {
	for _, b := range c.Brokers {
		if offset := max(b.ClockAhead, -b.ClockAhead); b.IsMember() && offset > broker.MaxAhead {
			return broker.Refusef(broker.Invalid, "on that broker, as root: timedatectl set-ntp true",
				"the clock of %s differs from that of %s by %s", b.Name, c.AnsweredBy, offset.Std())
		}
	}
	return nil
}
