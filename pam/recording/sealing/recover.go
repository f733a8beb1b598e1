package sealing

import (
	"bytes"
	"encoding/json/v2"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"pim-ssh/broker/statement"
)

// load reads the journal from the agent's previous run, and ends the recordings that cannot continue.
func (s *Sealer) load() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	j := &s.journal
	if !s.c.AgentDir.Has(chunksDir) {
		return nil
	}
	names, err := s.c.AgentDir.List(chunksDir)
	if err != nil {
		return err
	}

	var saved checkpoint
	data, err := os.ReadFile(filepath.Join(j.dir, checkpointFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	isDamaged := err == nil && json.Unmarshal(data, &saved) != nil
	if isDamaged {
		saved = checkpoint{}
	}

	j.covered = saved.Covers
	j.newest = saved.Covers
	states := map[statement.RecordingID]state{}
	waiting := map[statement.RecordingID][]*unsentChunk{}
	for _, st := range saved.States {
		states[st.Header.Recording] = st
	}
	for _, name := range names {
		if number, err := strconv.ParseUint(name, 10, 63); err == nil {
			if err := s.loadSegment(number, name, states, waiting); err != nil {
				return err
			}
		}
	}

	for id, st := range states {
		if !st.Forgotten {
			s.resume(st, waiting[id], isDamaged)
		}
	}
	if len(j.segments) > 0 || len(s.chains) > 0 {
		s.keepUntil = s.c.Clock.Boot() + returnWait
		s.wake.Set()
	}
	return nil
}

// loadSegment adds a segment's states and unsent chunks to the maps. It continues past a damaged line, so that the
// newest intact state wins.
func (s *Sealer) loadSegment(number uint64, name string, states map[statement.RecordingID]state,
	waiting map[statement.RecordingID][]*unsentChunk) error {
	j := &s.journal
	// The agent's previous run may not have synced the file.
	seg := &segment{number: number, path: filepath.Join(j.dir, name), unsynced: true, isNew: true}
	data, err := os.ReadFile(seg.path)
	if err != nil {
		return err
	}

	for line := range bytes.Lines(data) {
		p := &unsentChunk{segment: seg, offset: seg.size, size: int64(len(line))}
		seg.size += p.size
		st, encoded, err := parseLine(line)
		if err != nil {
			s.logRarely("part of the queue of recordings is damaged, possibly by a crash", err)
			continue
		}
		id := st.Header.Recording
		if number > j.covered {
			states[id] = st
		}
		if len(encoded) > 0 {
			waiting[id] = append(waiting[id], p)
		}
	}

	j.segments = append(j.segments, seg)
	j.newest = max(j.newest, number)
	j.size.Add(seg.size)
	return nil
}

// resume takes over a recording from the agent's previous run. Set mayBeOld if the journal was damaged, so that st may
// not be the recording's latest state.
func (s *Sealer) resume(st state, pieces []*unsentChunk, mayBeOld bool) {
	host := s.c.Host.Snapshot()
	c := &chain{state: st, taken: st.Have, since: s.c.Clock.Boot()}
	if st.Signer != s.identity {
		s.resumeForeign(c, pieces, st.Header.Host == host.Host.Name && st.Header.Deployment == host.Chain.Deployment())
		return
	}

	s.remember(c)
	for _, p := range pieces {
		s.hold(c, p)
	}
	switch {
	case c.Over:
	case mayBeOld: // End the recording, because continuing from an old state could use a chunk number twice.
		c.Over = true
		c.countGap("the host's queue of recordings was damaged")
		s.note(c)
	case c.Log != "":
		s.newLogs.Set()
	case c.Boot != s.c.BootID:
		s.abort(c, "the host shut down or crashed", true)
	}
}

// resumeForeign ends a recording that was signed with this host's previous identity key, before the host was enrolled
// again. The brokers refuse chunks with that signature, and we do not re-sign them, so unsent chunks stay on the host.
// If the host kept its name (isSameHost), the missing part is reported to the audit log as a gap.
func (s *Sealer) resumeForeign(c *chain, pieces []*unsentChunk, isSameHost bool) {
	for _, p := range pieces {
		if encoded, err := p.read(); err == nil {
			s.setAside(encoded)
		}
		p.markDone()
	}
	if len(pieces) > 0 {
		s.logRarely("moved recording chunks to the aside directory", errEnrolledAnew)
	}

	s.remember(c)
	if !isSameHost {
		s.forget(c)
		return
	}
	if len(pieces) > 0 || !c.Over {
		c.countGap(errEnrolledAnew.Error())
	}
	c.Signer = s.identity
	c.Over = true
	c.Anchored = statement.Anchor{} // report the hash again, because enrolling again dropped any unsent reports
	s.note(c)
}

var errEnrolledAnew = errors.New("the host was enrolled again before the whole recording was sent; the rest is in " +
	"its state directory, under aside")
