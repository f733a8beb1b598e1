package sealing

import (
	"crypto/rand"
	"strings"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

// state is the part of a recording that is saved across agent restarts. It holds no recorded data.
type state struct {
	Header recording.Header `json:"header"`          // the newest chunk's header; Number is 0 if there is no chunk yet
	Newest statement.Hash   `json:"newest,omitzero"` // the hash of the newest chunk's signed header
	Signer statement.Key    `json:"signer"`          // the host's identity when the recording began

	// Source identifies where the events come from: a pim-record process, or one of sudo's I/O logs. It is empty if the
	// recording has neither.
	Source string `json:"source,omitzero"`
	// The number of events from Source that are dealt with: either stored in a chunk, or dropped and noted as a gap.
	Have     uint64         `json:"have,omitzero"`
	Boot     string         `json:"boot,omitzero"`
	Session  uint64         `json:"session,omitzero"`
	Recorder system.Process `json:"recorder,omitzero"`
	Log      string         `json:"log,omitzero"` // the directory of sudo's I/O log, for a break-glass recording
	// For a break-glass recording, Entries holds the number of the break-glass session until that session ends. It is a
	// list because releases up to 0.4.0 could assign one recording to several sessions.
	Entries []uint64 `json:"entries,omitzero"`

	At     int64          `json:"at,omitzero"`   // time of the last event, in milliseconds
	Lost   *recording.Gap `json:"lost,omitzero"` // data dropped since the newest chunk
	LostAt int64          `json:"lost_at,omitzero"`
	Gaps   uint64         `json:"gaps,omitzero"`
	Why    string         `json:"why,omitzero"` // the reason for the newest gap
	Over   bool           `json:"over,omitzero"`

	IsComplete bool             `json:"complete,omitzero"` // the recorder sent an End event
	Anchored   statement.Anchor `json:"anchored,omitzero"` // the last report of the recording's hash that was queued for the audit log
	Forgotten  bool             `json:"forgotten,omitzero"`
}

// chain is the in-memory state of one recording. It exists until the recording has ended, all its chunks are sent and
// its final hash is reported. Sealer.mu guards it.
type chain struct {
	state

	begin      *recording.Begin   // the Begin event; cleared after the first chunk, because it may be large
	recipients []policy.Recipient // the encryption recipients from the newest policy that listed any
	events     []byte             // encoded events that are not sealed yet
	dataSize   uint64             // bytes of recorded data in events
	taken      uint64             // the total number of events received; unlike state.Have, it includes buffered events
	since      time.Duration      // boottime at which the recording began, or was resumed after a restart
	stream     *stream            // nil while no recorder is connected
	anchorAt   time.Duration      // boottime at which the next anchor is due, if the recording has grown
	endedAt    time.Duration      // boottime at which this agent received the End event
	isChecked  bool               // the check for processes that outlived the recorder is done

	unshipped int            // number of chunks not yet sent
	ready     []*unsentChunk // the unsent chunks that are synced, oldest first
}

func (c *chain) id() statement.RecordingID { return c.Header.Recording }

func (c *chain) anchor() statement.Anchor {
	return statement.Anchor{ID: c.id(), Pieces: c.Header.Number, Newest: c.Newest, Last: c.Over, Gaps: c.Gaps}
}

// lastAt returns the time of the last event. Events that the agent adds itself use this time.
func (c *chain) lastAt() time.Duration { return time.Duration(c.At) * time.Millisecond }

// countGap counts one more gap in the recording. The count and the reason go into the next report of the recording's
// hash.
func (c *chain) countGap(why string) {
	c.Gaps = min(c.Gaps+1, maxGaps)
	c.Why = why
}

// maxGaps caps a recording's count of gaps, so that the report of its hash stays valid. A hostile recorder could send
// any number of gap events.
const maxGaps = 1_000_000

// newChain starts a recording. The agent chooses the id, so that a recorder cannot make it sign two chunks with the
// same id and number.
func (s *Sealer) newChain(from state) *chain {
	host := s.c.Host.Snapshot()
	now := s.c.Clock.Boot()
	c := &chain{state: from, taken: from.Have, recipients: s.recipients(), since: now, anchorAt: now + firstAnchor}
	c.Header.Recording = statement.RecordingID(strings.ToLower(rand.Text())[:26])
	c.Header.Deployment = host.Chain.Deployment()
	c.Header.Host = host.Host.Name
	c.Signer = s.identity
	c.Boot = s.c.BootID
	s.remember(c)
	s.note(c)
	s.wake.Set()
	return c
}

func (s *Sealer) remember(c *chain) {
	s.chains[c.id()] = c
	s.recordings.add(c.Header.Grant, 1)
	if c.Source != "" {
		s.bySource[c.Source] = c
	}
}

// forget drops a recording that the brokers have received in full.
func (s *Sealer) forget(c *chain) {
	c.Forgotten = true
	s.note(c)
	delete(s.chains, c.id())
	s.recordings.add(c.Header.Grant, -1)
	if s.bySource[c.Source] == c {
		delete(s.bySource, c.Source)
	}
}

// note appends a recording's state to the journal, unless disk space is short. If the state is not saved, a restarted
// agent may report the same hash twice, or report a gap.
func (s *Sealer) note(c *chain) {
	if s.checkDisk(true) == nil && s.journal.size.Load() < 3*s.limits.spool {
		if _, err := s.journal.append(c.state, nil); err != nil {
			s.logRarely("cannot save the state of a recording", err)
		}
	}
}
