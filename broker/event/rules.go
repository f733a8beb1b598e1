package event

import (
	"errors"

	"pim-ssh/broker"
)

// Rules is the newest version of the rules that this code knows. The version in force is replicated (State.Rules), so
// that brokers of two builds decide alike until an operator raises it. What a version decides is frozen: a later build
// must give the same events to the byte. A command made under an unknown version stops the broker: applying it might
// make its state differ from that of the others.
//
// Rules 4 log reasons as text, and rules 5 as codes. packaging/doc/dev/formats.md lists what later rules add.
const Rules = 9

// OldestRules is the version under which release 0.1.0 begins a deployment.
const OldestRules = 4

// MaxSkew is how many seconds a command's time may be ahead of a broker's own clock. Beyond that, the broker raises an
// alert and stops timestamping commands.
const MaxSkew = broker.MaxSkew

// ErrUnknownVersion is the error for an event, a command or a snapshot that only a later release can read. It stops a
// broker: if it went on, its state would differ from that of the others.
var ErrUnknownVersion = errors.New("written by a newer pim-brokerd")
