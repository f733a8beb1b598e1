package sealing

import (
	"cmp"
	"fmt"
	"time"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

// The caller of each function in this file holds Sealer.mu.

const (
	// maxEvents limits the bytes of buffered events that go into one chunk. It leaves space for the Begin, Gap and End
	// events that the seal method may add.
	maxEvents = recording.MaxEvents - recording.MaxData - 8<<10
	// maxCommand is how many bytes of a command are kept at most.
	maxCommand = recording.MaxData - 4<<10
	// maxWhy is how many bytes of the reason for a gap are kept.
	maxWhy = 300
)

// recipients returns the encryption recipients in the current policy, or nil if recording is off.
func (s *Sealer) recipients() []policy.Recipient {
	if r := s.c.Host.Snapshot().Chain.Current().Recordings; r != nil {
		return r.Recipients
	}
	return nil
}

// endIfUnwanted ends a recording if the policy has turned recording off, and reports whether it did. The events
// received so far go into a last chunk, encrypted for the previous recipients. The recorder is not stopped, because
// that would end its command if recording was required.
func (s *Sealer) endIfUnwanted(c *chain) bool {
	if now := s.recipients(); now != nil {
		c.recipients = now
		return false
	}
	s.abort(c, "the policy no longer has recording turned on", false)
	if st := c.stream; st != nil {
		c.stream = nil
		st.chain = nil
		st.skipped = c.Have
		st.news.Set()
	}
	return true
}

// isFull reports whether a chunk must be sealed before the event is added.
func (s *Sealer) isFull(c *chain, e recording.Event) bool {
	return len(c.events) > 0 && (len(c.events)+len(e.Data) > maxEvents || s.buffered > s.limits.buffered)
}

// add buffers the next event of a recording.
func (s *Sealer) add(c *chain, e recording.Event) {
	if e.Kind == recording.KindGap {
		gap, _ := recording.DetailOf[recording.Gap](e) // a malformed gap event still counts as a gap
		c.countGap(describeRecorders(gap))
		s.gapCount.Add(1)
	}
	before := len(c.events)
	c.events = e.Append(c.events)
	c.taken++
	c.At = e.At.Milliseconds()
	c.dataSize += uint64(len(e.Data))
	s.buffered += len(c.events) - before
	s.wake.Set()
}

// describeRecorders returns the audit log's description of a gap that a recorder reported. It does not use the
// recorder's own text (gap.Why), which appears only inside the encrypted recording.
func describeRecorders(gap recording.Gap) string {
	if gap.Bytes == 0 {
		return "part of the session could not be recorded, such as sudo's terminal; pim-ssh audit play shows which part"
	}
	return describe(recording.Gap{Bytes: gap.Bytes, Why: "the output exceeded the recorder's rate limit, or " +
		"pim-hostd did not accept it in time"})
}

func describe(gap recording.Gap) string {
	if gap.Bytes == 0 {
		return gap.Why
	}
	return fmt.Sprintf("%d bytes were left out: %s", gap.Bytes, gap.Why)
}

// hasUnsealed reports whether the recording has events or a gap that are not in a chunk yet.
func (c *chain) hasUnsealed() bool {
	return !c.Over && (len(c.events) > 0 || c.Lost != nil || (c.Header.Number == 0 && c.begin != nil))
}

// seal encrypts and signs a recording's buffered events and writes them as its next chunk. On failure they stay
// buffered. end is nil except for the last chunk.
func (s *Sealer) seal(c *chain, end *recording.Event) error {
	var events []byte
	if c.Header.Number == 0 && c.begin != nil {
		events = beginEvent(*c.begin).Append(events)
	}
	if c.Lost != nil {
		events = recording.NewEvent(time.Duration(c.LostAt)*time.Millisecond, *c.Lost).Append(events)
	}
	events = append(events, c.events...)
	if end != nil {
		events = end.Append(events)
	}

	if now := s.recipients(); now != nil {
		c.recipients = now
	}
	if c.recipients == nil {
		return errNoPolicy
	}
	isSmall := end != nil && len(c.events) == 0
	if err := s.checkCapacity(c.Header.Grant, int64(len(events))*4/3+2<<10, isSmall); err != nil {
		return err
	}
	if err := s.cannotSeal(); err != nil {
		return err
	}

	next := c.state
	next.Have = c.taken
	next.Lost = nil
	next.Over = end != nil
	h := &next.Header
	h.Number++
	h.Previous = c.Newest
	h.Until = max(h.Began, s.c.Clock.Now())
	h.Last = end != nil
	sealed, err := recording.Seal(*h, events, c.recipients, s.signer)
	if err != nil {
		return err
	}
	next.Newest = sealed.Proof.Hash()
	encoded, err := sealed.Encode()
	if err != nil {
		return err
	}

	p, err := s.journal.append(next, encoded)
	if storage.IsFull(err) {
		return errDiskFull
	}
	if err != nil {
		return fmt.Errorf("cannot write to the queue of recordings: %w", err)
	}

	c.state = next
	c.begin = nil
	s.dropEvents(c, c.taken)
	s.hold(c, p)
	s.sealedCount.Add(1)
	return nil
}

// beginEvent returns the event for b, with the command shortened until the event fits.
func beginEvent(b recording.Begin) recording.Event {
	b.Terminal = text.Shorten(b.Terminal, 64)
	b.Transfer = text.Shorten(b.Transfer, 64)
	for size := maxCommand; ; size /= 2 {
		b.Command = text.Shorten(b.Command, size)
		if e := recording.NewEvent(0, b); len(e.Data) <= recording.MaxData {
			return e
		}
	}
}

// hold queues a chunk to be sent after the next sync.
func (s *Sealer) hold(c *chain, p *unsentChunk) {
	p.chain = c
	c.unshipped++
	p.segment.waiting++
	s.spooled.add(c.Header.Grant, p.size)
	s.unsynced = append(s.unsynced, p)
	s.wake.Set()
}

// dropEvents discards a recording's buffered events. It resets both event counters to "have", the number of events that
// the recorder or log need not supply again.
func (s *Sealer) dropEvents(c *chain, have uint64) {
	s.buffered -= len(c.events)
	c.events = nil
	c.dataSize = 0
	c.Have = have
	c.taken = have
}

// leaveOut drops the buffered events and notes a gap. It extends the previous gap if no chunk was sealed in between.
func (s *Sealer) leaveOut(c *chain, why error) {
	gap := recording.Gap{Bytes: c.dataSize, Why: text.Shorten(text.Printable(why.Error()), maxWhy)}
	s.dropEvents(c, c.taken)
	s.addGap(c, gap)
}

// addGap inserts a gap before the buffered events.
func (s *Sealer) addGap(c *chain, gap recording.Gap) {
	isNew := c.Lost == nil
	if isNew {
		c.countGap(gap.Why)
		c.LostAt = c.At
		s.gapCount.Add(1)
		if !s.logged.Recently("gap\x00"+gap.Why, clock.LogPause) {
			s.c.Log.Error("a recording has a gap", "session", c.Header.Session, "grant", c.Header.Grant, "why", gap.Why)
		}
	} else {
		gap = recording.Gap{Bytes: c.Lost.Bytes + gap.Bytes, Why: cmp.Or(c.Lost.Why, gap.Why)}
	}
	c.Lost = &gap
	c.Why = describe(gap)
	if isNew {
		s.note(c)
	}
	s.wake.Set()
}

// flush seals a recording's buffered events. If that fails, it replaces them with a gap and returns the error.
func (s *Sealer) flush(c *chain) error {
	err := s.seal(c, nil)
	if err != nil && (len(c.events) > 0 || c.Lost == nil) {
		s.leaveOut(c, err)
	}
	return err
}

// finish ends a recording, with a last chunk if there is space. It returns an error if anything had to be dropped.
func (s *Sealer) finish(c *chain, end recording.Event) error {
	if len(end.Data) > maxEnd {
		end = recording.NewEvent(end.At, recording.End{Why: "the recorder's last event was too long"})
	}
	err := s.seal(c, &end)
	if err == nil {
		return nil
	}
	s.leaveOut(c, err)
	if s.seal(c, &end) != nil {
		c.Over = true
		c.begin = nil
		s.note(c)
		s.wake.Set()
	}
	return err
}

// maxEnd is the maximum size in bytes of an End event that is stored in a recording.
const maxEnd = 2 << 10

// abort ends a recording that got no End event from its recorder or log. If isGap is set, it notes that data may be
// missing after the last event.
func (s *Sealer) abort(c *chain, why string, isGap bool) {
	if isGap {
		if len(c.events) > 0 {
			_ = s.flush(c) // if this fails, flush drops the events and counts them in the same gap as below
		}
		s.addGap(c, recording.Gap{Why: why})
	}
	_ = s.finish(c, recording.NewEvent(c.lastAt(), recording.End{Why: why})) // finish notes a gap itself if it fails
}
