package fsm

import (
	"errors"

	"pim-ssh/broker/event"
)

// ErrDiverged stops a broker: its state is no longer that of the others.
var ErrDiverged = errors.New("state differs from the leader's")

// ErrNotLeader says that another broker of the cluster leads, and that nothing was done here.
var ErrNotLeader = errors.New("another broker is the leader")

// MustStop reports whether a broker that meets err must apply no further command and stop.
func MustStop(err error) bool {
	return errors.Is(err, event.ErrUnknownVersion) || errors.Is(err, ErrDiverged)
}
