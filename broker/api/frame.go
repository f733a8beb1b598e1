package api

import (
	"net/netip"

	"github.com/go-json-experiment/json/jsontext"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// BeatEvery is how often, in seconds, a stream without other frames has a beat. After three missing beats it counts as
// dead.
const BeatEvery = 5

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
	Event   jsontext.Value   `json:"event,omitzero"` // the log's entry, with every reason in words
	Policy  *statement.Proof `json:"policy,omitzero"`
	Restore *statement.Proof `json:"restore,omitzero"` // the restore that began the newest epoch
	Dossier *broker.Dossier  `json:"dossier,omitzero"`
	Ended   *EndedFrame      `json:"ended,omitzero"`
	Removal *statement.Proof `json:"removal,omitzero"` // an operator's removal of this host
	Beat    statement.Time   `json:"beat,omitzero"`    // the broker's clock

	// Announced is a policy that custodians signed in place of the stewards. Hosts of 0.1.0 do not get it.
	Announced *statement.Proof `json:"announced,omitzero"`

	// CopyAt is the address of another machine that has this host's identity. Hosts of 0.1.0 do not get it.
	CopyAt netip.Addr `json:"copy_at,omitzero"`

	// Blocks are blocks and lifts of keys, for hosts that send HeaderBlocks. The frame has no Index.
	Blocks *BlocksFrame `json:"blocks,omitzero"`

	// with a host's beat: the newest signed checkpoint of the broker's record
	Checkpoint string `json:"checkpoint,omitzero"`
	// with a host's beat: those in force. Hosts of 0.1.0 send reports only after they got them
	Rules int `json:"rules,omitzero"`
}

// EndedFrame is the end of a grant on this host. Nobody but the broker signs it, but it can only take access away.
type EndedFrame struct {
	Request statement.Hash  `json:"request"` // of the request's payload; hosts name the request's tombstone after it
	How     broker.EndedHow `json:"how"`
	At      statement.Time  `json:"at"`

	// Span tells the host how long to keep the tombstone. Hosts before 0.3.0 do not get it.
	Span broker.RequestSpan `json:"span,omitzero"`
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
	return set == 1 && (f.Checkpoint == "" && f.Rules == 0 || f.Beat != 0)
}
