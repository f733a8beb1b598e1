// Package watch defines and parses the frames of a watch stream, the long-lived HTTP response through which a broker
// sends updates to a host or user.
//
// It is security-critical ("trusted") code, because the host's agent runs it as root. It treats its input as untrusted,
// and verifies no signatures. A frame that parses is still unverified data, from a broker or from pim-uplink, the
// process that relays the stream.
package watch

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"net/netip"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// BeatEvery is the interval, in seconds, between heartbeats on an otherwise idle stream.
const BeatEvery = 5

// DeadAfter is how long a stream may be silent before it is considered dead.
const DeadAfter = 3 * BeatEvery * time.Second

// MaxFrame is the largest frame in bytes, newline included.
const MaxFrame = 4 << 20

// Frame is one line of a watch stream. Exactly one of Event, Policy, Announced, Restore, Dossier, Ended, Removal,
// CopyAt, Blocks and Beat is set.
//
// Users receive only Event and Beat (heartbeat) frames, and hosts receive all kinds except Event. If the brokers were
// ever restored from a backup, a host gets the Restore frame before any Dossier (grant proof) or Beat frame. A host
// that an operator removed gets only Policy frames and the Removal frame.
//
// A host normally resumes after the last event index that it saw. If it sends no index, or an unknown one, the stream
// begins with a full listing: all policy revisions, and the proof of every live grant for the host. A host that is very
// far behind also gets the listing, but with only the newer policy revisions.
//
// The frames of a listing have no index. The host gets its new index from the heartbeat that follows them, so an
// interrupted listing starts over.
type Frame struct {
	// Index says that all events up to this index have been sent. It must stay the first field, because Parse looks for
	// it at the start of a malformed line.
	Index   *uint64          `json:"index,omitzero"`
	Event   jsontext.Value   `json:"event,omitzero"` // the event, with refusal reasons spelled out as text
	Policy  *statement.Proof `json:"policy,omitzero"`
	Restore *statement.Proof `json:"restore,omitzero"` // the operator's signed message for the latest restore from backup
	Dossier *broker.Dossier  `json:"dossier,omitzero"`
	Ended   *EndedFrame      `json:"ended,omitzero"`
	Removal *statement.Proof `json:"removal,omitzero"` // an operator's removal of this host
	Beat    statement.Time   `json:"beat,omitzero"`    // the broker's clock

	// Announced is the next policy revision, which is still waiting to take effect.
	Announced *statement.Proof `json:"announced,omitzero"`

	// CopyAt warns a host that another machine, at this address, is using its identity key.
	CopyAt netip.Addr `json:"copy_at,omitzero"`

	// Blocks tells a host which keys were blocked or unblocked. Such frames carry no event index.
	Blocks *BlocksFrame `json:"blocks,omitzero"`

	// Checkpoint accompanies a heartbeat to a host. It is the newest signed checkpoint of the broker's audit log.
	// From policy version 9, it is left out if it is the same as the stream's last one.
	Checkpoint string `json:"checkpoint,omitzero"`
	// Rules is the rules version in force, and is set in heartbeats to hosts.
	Rules int `json:"rules,omitzero"`
	// CeilingUntil accompanies a heartbeat to a host that has reached its daily limit of reports, and says when the
	// limit resets.
	CeilingUntil statement.Time `json:"ceiling_until,omitzero"`
}

// EndedFrame tells a host that a grant has ended. It is accepted without a user's signature, because it can only take
// access away.
type EndedFrame struct {
	// Request identifies the grant, by the hash of its request's payload. The host also uses this hash as the name
	// under which it records that the grant has ended.
	Request statement.Hash  `json:"request"`
	How     broker.EndedHow `json:"how"`
	At      statement.Time  `json:"at"`

	// Span includes the latest time at which the request could give access. This tells the host how long it must
	// remember that the grant has ended.
	Span broker.RequestSpan `json:"span,omitzero"`
}

// BlocksFrame carries the signed messages that block and unblock keys, in audit log order.
//
// When a host connects, it sends a digest of the blocks that it knows. If they are out of date, the broker first sends
// the newest message for every key that was ever blocked. After that, it sends new messages as they arrive. The first
// BlocksFrame of a stream is sent even if it is empty.
type BlocksFrame struct {
	Keys []KeyStatement `json:"keys"`
	More bool           `json:"more,omitzero"` // another BlocksFrame follows immediately
	All  bool           `json:"all,omitzero"`  // the frame belongs to the full list of all keys ever blocked, not to an update
}

// KeyStatement pairs a key with the newest signed message that blocks or unblocks it. The message may name other keys
// too. Do not apply it to those, because there may be newer messages about them.
type KeyStatement struct {
	Key   statement.Key   `json:"key"`
	Proof statement.Proof `json:"proof"`
}

// BadFrame is the error for a line that this version cannot parse as a frame. The rest of the stream can still be read.
type BadFrame struct {
	// InList is true if the line has no event index. It may then belong to the list of policies and grants with which a
	// host's stream starts.
	InList bool
	Err    error
}

// Error says what is wrong with the line.
func (b *BadFrame) Error() string { return b.Err.Error() }

// Parse decodes one line, without its newline. Its error wraps a *BadFrame.
//
// It ignores unknown fields, because the broker may run a newer release. But a frame that has only unknown content is
// an error. Such a frame might end a grant, so the host must not assume that it is still up to date.
func Parse(line []byte) (Frame, error) {
	var frame Frame
	err := errors.New("the frame is too large")
	if len(line) < MaxFrame {
		err = json.Unmarshal(line, &frame)
	}
	if err == nil && !frame.valid() {
		err = errors.New("the frame must have exactly one kind of content")
	}
	if err != nil {
		return Frame{}, &broker.Error{Kind: broker.Invalid, Msg: "cannot parse a frame of the watch stream",
			Err: &BadFrame{InList: !bytes.HasPrefix(line, []byte(`{"index":`)), Err: err}}
	}
	return frame, nil
}

// valid reports whether the frame has exactly one kind of content. The fields that accompany a heartbeat are allowed
// only in a heartbeat.
func (f Frame) valid() bool {
	set := 0
	for _, is := range []bool{f.Event != nil, f.Policy != nil, f.Announced != nil, f.Restore != nil,
		f.Dossier != nil, f.Ended != nil, f.Removal != nil, f.CopyAt.IsValid(), f.Blocks != nil, f.Beat != 0} {
		if is {
			set++
		}
	}
	return set == 1 && ((f.Checkpoint == "" && f.Rules == 0 && f.CeilingUntil == 0) || f.Beat != 0)
}
