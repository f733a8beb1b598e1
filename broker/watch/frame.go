// Package watch defines and parses the frames that a broker sends on a watch stream.
//
// It is trusted code, because the host's agent decodes frames with it as root. It makes no assumptions about its input
// and verifies no signatures: a frame that parses is still unverified data from a broker or the uplink.
package watch

import (
	"bytes"
	"errors"
	"net/netip"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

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
// A user's stream has Event and Beat. A host's stream has Policy, Announced, Restore, Dossier, Ended and Beat. If the
// brokers were ever restored, Restore comes before any Dossier or Beat. A host that an operator removed gets only the
// policies and the Removal.
//
// A host normally resumes after the last event index that it saw. If it sends no index, or an unknown one, the stream
// begins with a full listing: all policy revisions, and the proof of every live grant for the host. These frames have
// no Index. The host gets its new index from the heartbeat that follows them, so an interrupted listing starts over. A
// host that is very far behind also gets the listing, but with only the newer policy revisions.
type Frame struct {
	Index   *uint64          `json:"index,omitzero"` // all events up to this index have been sent; must be the first field
	Event   jsontext.Value   `json:"event,omitzero"` // the event, with refusal reasons spelled out as text
	Policy  *statement.Proof `json:"policy,omitzero"`
	Restore *statement.Proof `json:"restore,omitzero"` // the restore that began the newest epoch
	Dossier *broker.Dossier  `json:"dossier,omitzero"`
	Ended   *EndedFrame      `json:"ended,omitzero"`
	Removal *statement.Proof `json:"removal,omitzero"` // an operator's removal of this host
	Beat    statement.Time   `json:"beat,omitzero"`    // the broker's clock

	// Announced is the next policy revision, which is still waiting to take effect. It is not sent to hosts on release
	// 0.1.0.
	Announced *statement.Proof `json:"announced,omitzero"`

	// CopyAt is the address of another machine that has this host's identity. Hosts of 0.1.0 do not get it.
	CopyAt netip.Addr `json:"copy_at,omitzero"`

	// Blocks lists blocked and unblocked keys. It goes only to hosts that sent the digest of their block list. The
	// frame has no Index.
	Blocks *BlocksFrame `json:"blocks,omitzero"`

	// Checkpoint accompanies a heartbeat to a host. It is the newest signed checkpoint of the broker's audit log.
	Checkpoint string `json:"checkpoint,omitzero"`
	// Rules accompanies a heartbeat to a host. It is the rules version in force. Hosts of 0.1.0 send reports only after
	// receiving it.
	Rules int `json:"rules,omitzero"`
	// CeilingUntil accompanies a heartbeat to a host that has reached its daily limit of reports, and says when the
	// limit resets.
	CeilingUntil statement.Time `json:"ceiling_until,omitzero" since:"7"`
}

// EndedFrame tells a host that a grant has ended. It is accepted without a user's signature, because it can only take
// access away.
type EndedFrame struct {
	// Request is the hash of the request's payload. The host also uses it to name its marker for the ended grant.
	Request statement.Hash  `json:"request"`
	How     broker.EndedHow `json:"how"`
	At      statement.Time  `json:"at"`

	// Span tells the host how long to remember that the grant has ended.
	Span broker.RequestSpan `json:"span,omitzero" since:"6"`
}

// BlocksFrame carries the signed messages that block and unblock keys, in audit log order. A stream starts with the
// newest message for every key that was ever blocked, and then sends new messages as they arrive. The initial list is
// skipped if the digest that the host sent shows that its list is up to date. The first BlocksFrame of a stream is sent
// even if it is empty.
type BlocksFrame struct {
	Keys []KeyStatement `json:"keys"`
	More bool           `json:"more,omitzero"` // another BlocksFrame follows immediately
	All  bool           `json:"all,omitzero"`  // this series of frames lists every key that was ever blocked
}

// KeyStatement pairs a key with the newest signed message that blocks or unblocks it. Apply the message only to Key: it
// may name other keys too, but be out of date for them.
type KeyStatement struct {
	Key   statement.Key   `json:"key"`
	Proof statement.Proof `json:"proof"`
}

// BadFrame is the error for a line that this version cannot parse as a frame. The rest of the stream can still be read.
type BadFrame struct {
	InList bool // the line has no event index, so it may be part of the listing at the start of a stream
	Err    error
}

// Error says what is wrong with the line.
func (b *BadFrame) Error() string { return b.Err.Error() }

// Parse decodes one line, without its newline. Its error wraps a *BadFrame.
//
// It ignores unknown fields, because the broker may be newer. A frame with no known content is still an error: it might
// end a grant, so the host must not carry on as if it were up to date.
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

// valid reports whether exactly one member is set.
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
