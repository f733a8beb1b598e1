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

// BeatEvery is how often, in seconds, a stream without other frames has a beat.
const BeatEvery = 5

// DeadAfter is how long a stream may bring nothing before it counts as dead.
const DeadAfter = 3 * BeatEvery * time.Second

// MaxFrame is the largest frame in bytes, newline included.
const MaxFrame = 4 << 20

// Frame is one line of a watch stream. Exactly one of Event, Policy, Announced, Restore, Dossier, Ended, Removal,
// CopyAt, Blocks and Beat is set.
//
// A person's stream has Event and Beat. A host's stream has Policy, Announced, Restore, Dossier, Ended and Beat. If the
// brokers were ever restored, Restore comes before any Dossier or Beat. A host that an operator removed gets only the
// policies and the Removal.
//
// When the host's position is missing or unknown, the stream begins with the whole policy chain and every live dossier
// of the host. These frames have no Index. The Index of the beat after them covers them all; if the stream ends before
// that beat, the next one starts over. A position from long ago gives the same, but only the policies since then.
type Frame struct {
	Index   *uint64          `json:"index,omitzero"` // everything up to this log index has been sent; it comes first
	Event   jsontext.Value   `json:"event,omitzero"` // the event, with every reason in words
	Policy  *statement.Proof `json:"policy,omitzero"`
	Restore *statement.Proof `json:"restore,omitzero"` // the restore that began the newest epoch
	Dossier *broker.Dossier  `json:"dossier,omitzero"`
	Ended   *EndedFrame      `json:"ended,omitzero"`
	Removal *statement.Proof `json:"removal,omitzero"` // an operator's removal of this host
	Beat    statement.Time   `json:"beat,omitzero"`    // the broker's clock

	// Announced is the next policy revision, while it waits for its delay. Hosts of 0.1.0 do not get it.
	Announced *statement.Proof `json:"announced,omitzero"`

	// CopyAt is the address of another machine that has this host's identity. Hosts of 0.1.0 do not get it.
	CopyAt netip.Addr `json:"copy_at,omitzero"`

	// Blocks are blocks and lifts of keys, for hosts that send the digest of their list. The frame has no Index.
	Blocks *BlocksFrame `json:"blocks,omitzero"`

	// with a host's beat: the newest signed checkpoint of the broker's record
	Checkpoint string `json:"checkpoint,omitzero"`
	// with a host's beat: those in force. Hosts of 0.1.0 send reports only after they got them
	Rules int `json:"rules,omitzero"`
	// with a host's beat: until then the host is at its daily ceiling of reports.
	CeilingUntil statement.Time `json:"ceiling_until,omitzero" since:"7"`
}

// EndedFrame is the end of a grant on this host. Nobody but the broker signs it, but it can only take access away.
type EndedFrame struct {
	Request statement.Hash  `json:"request"` // of the request's payload; hosts name the request's tombstone after it
	How     broker.EndedHow `json:"how"`
	At      statement.Time  `json:"at"`

	// Span tells the host how long to keep the tombstone.
	Span broker.RequestSpan `json:"span,omitzero" since:"6"`
}

// BlocksFrame has blocks and lifts, in the order of the record. A stream brings the newest statement about every key
// that was ever blocked, unless the host's digest shows that it has them, and then each new one. The first such frame
// of a stream comes also when it is empty.
type BlocksFrame struct {
	Keys []KeyStatement `json:"keys"`
	More bool           `json:"more,omitzero"` // the next frame of this kind follows at once
	All  bool           `json:"all,omitzero"`  // these frames name every key that the record knows of
}

// KeyStatement is the newest block or lift of one key. A statement may name other keys too, which have newer ones.
type KeyStatement struct {
	Key   statement.Key   `json:"key"`
	Proof statement.Proof `json:"proof"`
}

// BadFrame is a line of a stream that is no frame which this build can read. The stream goes on behind it.
type BadFrame struct {
	InList bool // it has no index, like the frames that a stream begins with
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
