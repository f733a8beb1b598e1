package fsm

import (
	"errors"

	"pim-ssh/broker/rules/event"
)

// ErrDiverged means that this broker's state differs from the leader's. The broker must stop.
var ErrDiverged = errors.New("state differs from the leader's")

// ErrNotLeader means that this broker did nothing, because another broker is the leader.
var ErrNotLeader = errors.New("another broker is the leader")

// MustStop reports whether a broker that meets err must apply no further command and stop.
func MustStop(err error) bool {
	return errors.Is(err, event.ErrUnknownVersion) || errors.Is(err, ErrDiverged)
}
