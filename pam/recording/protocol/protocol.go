package protocol

import (
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
)

// Socket is where the agent listens for recorders. pam/recording/recorder/launch.h has this path too.
const Socket = "/run/pim-ssh/record.sock"

// The rate limit of a recorder, in bytes of encoded events. It sends at most Burst bytes at once, and then Rate bytes
// per second, not counting a few small events. After reconnecting, it may send a full burst again.
//
// If the agent reads more slowly than this, the recording gets gaps. If recording is required, the command is slowed
// down instead.
const (
	Burst = 16 << 20
	Rate  = 128 << 10
)

// Control messages, which are not part of the recording. Each comment describes the message's Data.
const (
	kindHello recording.Kind = 'H' // a Hello, as JSON
	// kindHave is the agent's acknowledgement. It carries the number of events that the agent has stored, as a
	// big-endian uint64. The first kindHave on a connection also tells the recorder that its recording is accepted.
	kindHave recording.Kind = 'A'
	kindStop recording.Kind = 'S' // the agent refuses the recording; carries the reason as text

	// kindUnrecorded tells the agent that a login continues without a recorder. The C launcher
	// (pam/recording/recorder/launch.c) sends it instead of a Hello, and waits until the connection is closed.
	kindUnrecorded recording.Kind = 'U' // no data
)

const version = 1

// Hello is a recorder's first message on each connection. Every field is untrusted.
type Hello struct {
	V     int                   `json:"v"`
	ID    statement.RecordingID `json:"id"`    // random, and the same on each connection of one recorder
	Sudo  bool                  `json:"sudo"`  // true for a sudo run, false for a login
	Age   int64                 `json:"age"`   // milliseconds since the recording began; event times count from that start
	Begin recording.Begin       `json:"begin"` // the command and terminal; sent only here, so event counts exclude it
	Acked uint64                `json:"acked"` // number of events acknowledged, which the recorder has discarded
}
