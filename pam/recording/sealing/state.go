package sealing

import (
	"crypto/rand"
	"strings"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/recording"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

// state is what the next agent must know of a recording. It holds nothing that was recorded.
type state struct {
	Header recording.Header `json:"header"`          // of the newest piece; before the first, its Number is 0
	Newest statement.Hash   `json:"newest,omitzero"` // of that header, as it was signed
	Signer statement.Key    `json:"signer"`          // the host's identity when the recording began

	Source   string         `json:"source,omitzero"` // where its events come from; none for a session without a recorder
	Have     uint64         `json:"have,omitzero"`   // how many of the source's events are sealed, or part of a gap
	Boot     string         `json:"boot,omitzero"`
	Session  uint64         `json:"session,omitzero"`
	Recorder system.Process `json:"recorder,omitzero"`
	Log      string         `json:"log,omitzero"`     // break-glass: the directory of sudo's log
	Entries  []uint64       `json:"entries,omitzero"` // break-glass: its session, while that is open; hosts up to 0.4.0 list several

	At     int64          `json:"at,omitzero"`   // the milliseconds of the last event
	Lost   *recording.Gap `json:"lost,omitzero"` // what was left out since the newest piece
	LostAt int64          `json:"lost_at,omitzero"`
	Gaps   uint64         `json:"gaps,omitzero"`
	Why    string         `json:"why,omitzero"` // of the newest gap
	Over   bool           `json:"over,omitzero"`

	IsComplete bool             `json:"complete,omitzero"` // its recorder sent an End
	Anchored   statement.Anchor `json:"anchored,omitzero"` // the newest anchor that the outbox took
	Forgotten  bool             `json:"forgotten,omitzero"`
}

// chain is a recording of which something is still to be sealed, shipped or anchored. Sealer.mu guards it.
type chain struct {
	state

	begin      *recording.Begin   // for the first piece; it may be large, so it goes with that
	recipients []policy.Recipient // the last that the policy named
	events     []byte             // encoded, and in no piece yet
	dataSize   uint64             // the bytes that were recorded in them
	taken      uint64             // Have, and the source's events in events
	since      time.Duration      // boottime at which it began, or this agent took it over
	stream     *stream            // nil while no recorder is connected
	anchorAt   time.Duration      // boottime from which it gets an anchor, if it has grown
	endedAt    time.Duration      // boottime at which this agent took its End
	isChecked  bool               // for processes that outlived its recorder

	unshipped int      // pieces that no broker has
	ready     []*piece // those of them that are synced, in order
}

func (c *chain) id() statement.RecordingID { return c.Header.Recording }

func (c *chain) anchor() statement.Anchor {
	return statement.Anchor{ID: c.id(), Pieces: c.Header.Number, Newest: c.Newest, Last: c.Over, Gaps: c.Gaps}
}

// lastAt is the time of the last event, which the agent's own events get.
func (c *chain) lastAt() time.Duration { return time.Duration(c.At) * time.Millisecond }

// countGap makes the next anchor show one more gap.
func (c *chain) countGap(why string) {
	c.Gaps = min(c.Gaps+1, maxGaps)
	c.Why = why
}

// maxGaps is below what an anchor may count: a hostile recorder can send gaps without end.
const maxGaps = 1_000_000

// newChain begins a recording. The agent chooses its id, so that no recorder can make it sign a number twice.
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

// forget drops a recording of which brokers have everything.
func (s *Sealer) forget(c *chain) {
	c.Forgotten = true
	s.note(c)
	delete(s.chains, c.id())
	s.recordings.add(c.Header.Grant, -1)
	if s.bySource[c.Source] == c {
		delete(s.bySource, c.Source)
	}
}

// note writes a recording's state if there is room. Without it the next agent may repeat an anchor, or show a gap.
func (s *Sealer) note(c *chain) {
	if s.checkDisk(true) == nil && s.journal.size.Load() < 3*s.limits.spool {
		if _, err := s.journal.append(c.state, nil); err != nil {
			s.logRarely("cannot save the state of a recording", err)
		}
	}
}
