package event

import (
	"errors"

	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/statement"
)

// Rules is the newest rules version that this build knows. A rules version fixes the behaviour of the state machine:
// under the same version, every build must produce byte-identical events.
//
// The version in use is part of the replicated state (State.Rules), and changes only when an operator raises it. Old
// and new builds can therefore run in one cluster. A broker stops if it receives a command with a version that it does
// not know, because its state might otherwise diverge from the other brokers'.
//
// Version 4 logs reasons as text, and version 5 as codes. Package feature lists what each version adds.
const Rules = feature.NewestRules

// OldestRules is the rules version of a deployment created by release 0.1.0.
const OldestRules = 4

// MaxSkew is how many seconds a command's time may be ahead of a broker's own clock. Beyond that, the broker raises an
// alert and stops timestamping commands.
const MaxSkew statement.Seconds = 5

// ErrUnknownVersion is the error for an event, command or snapshot that only a later release can read. A broker stops
// on this error, because its state would otherwise diverge from the other brokers'.
var ErrUnknownVersion = errors.New("written by a newer pim-brokerd")
