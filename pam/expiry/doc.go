// Package expiry makes a grant expire on a host without any pim-ssh process running.
//
// Each grant gets a transient systemd unit that holds all its processes, and two timers that kill the unit when the
// window ends. Read unit.go first, then timers.go.
package expiry
