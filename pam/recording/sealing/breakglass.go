package sealing

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/recording/iolog"
)

// Break-glass sessions must work without the agent, so they are recorded by sudo itself, in I/O logs that stay on the
// host's disk. This file converts each such log into a recording for the brokers. If too many chunks are waiting to be
// sent, it pauses and reads the rest of the log later, so nothing is lost.

// maxPerPoll is the most bytes that one call of logFollower.poll reads from each of sudo's I/O logs.
const maxPerPoll = 4 << 20

// BreakglassLogs registers the directories of the logs that sudo has started during a break-glass session. It is called
// repeatedly during the session, and finally with isOver. sudo cannot tell overlapping sessions apart, so a log that
// two sessions list is recorded under both. Each session can then be played and verified by itself.
func (s *Sealer) BreakglassLogs(entry uint64, dirs []string, isOver bool) {
	<-s.loaded
	if s.broken.Load() != nil {
		return
	}
	// Sync the journal now. We are told only once that a session is over, so that fact must survive a crash.
	if err := syncFiles(s.noteLogs(entry, dirs, isOver)); err != nil {
		s.logRarely("cannot sync recordings to disk", err)
	}
}

// noteLogs starts a recording for each of sudo's I/O logs in dirs that has none yet. If isOver is set, it also saves
// that the break-glass session has ended, and returns the journal files that the caller must sync.
func (s *Sealer) noteLogs(entry uint64, dirs []string, isOver bool) (paths []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, dir := range dirs {
		info, err := os.Stat(filepath.Join(dir, "log")) // sudo writes this file only once, so its timestamp is stable
		if err != nil {
			continue // skip a missing log; pam/report reports it when the break-glass session ends
		}
		source := fmt.Sprint(entry, " ", dir, " ", info.ModTime().UnixNano()) // sudo reuses directory names if root removes the logs
		if s.bySource[source] == nil && s.recipients() != nil {
			s.newChain(state{Source: source, Log: dir, Entries: []uint64{entry}, Header: recording.Header{
				Session: fmt.Sprintf("e-%d", entry), Service: "sudo", Account: policy.BreakglassAccount,
				Began: max(1, statement.TimeOf(info.ModTime()))}})
			s.newLogs.Set()
		}
	}

	for _, c := range s.chains {
		if isOver && slices.Contains(c.Entries, entry) {
			c.Entries = lists.Without(c.Entries, entry)
			s.note(c)
			s.wake.Set()
			paths = s.journal.unsynced()
		}
	}
	return paths
}

// logFollower reads the session logs that are not completely sealed yet. It is not safe for concurrent use.
type logFollower struct {
	*Sealer
	logs map[*chain]*followedLog
}

type followedLog struct {
	*iolog.Reader
	read uint64           // the number of events read from the log so far
	next *recording.Event // an event that was read but does not fit into the queue yet
}

func (s *Sealer) newLogFollower() *logFollower { return &logFollower{s, map[*chain]*followedLog{}} }

// poll reads the new part of each log, and reports whether any log is still unfinished.
func (f *logFollower) poll() (more bool) {
	var open []*chain
	f.mu.Lock()
	for _, c := range f.chains {
		if c.Log != "" && !c.Over {
			open = append(open, c)
		}
	}
	f.mu.Unlock()

	for _, c := range open {
		isOver := f.follow(c)
		more = more || !isOver
		if isOver && f.logs[c] != nil {
			f.logs[c].Close()
			delete(f.logs, c)
		}
	}
	return more
}

// follow reads the new events in one of sudo's I/O logs, and stores them as encrypted chunks of recording c. It reports
// whether the recording has ended.
func (f *logFollower) follow(c *chain) (isOver bool) {
	f.mu.Lock()
	dir := c.Log
	isBreakglassOver := len(c.Entries) == 0
	isUnwanted := f.endIfUnwanted(c)
	f.mu.Unlock()
	if isUnwanted {
		return true
	}

	log := f.logs[c]
	if log == nil {
		log = &followedLog{Reader: iolog.NewReader(dir)}
		begin, err := log.Begin()
		if err != nil && !isBreakglassOver && !log.Complete() && f.c.Clock.Boot()-c.since < recorderWait {
			return false // sudo may still be writing log.json
		}
		f.logs[c] = log
		f.mu.Lock()
		c.begin = &begin
		f.mu.Unlock()
	}

	isComplete := log.Complete()
	err := f.readOn(c, log)

	f.mu.Lock()
	defer f.mu.Unlock()
	if c.hasUnsealed() && (err == nil || !isComplete || !errors.Is(err, io.EOF)) && f.seal(c, nil) != nil {
		return false
	}

	var end recording.End
	switch {
	case err == nil, errors.Is(err, io.EOF) && !isComplete && !isBreakglassOver:
		return false
	case !errors.Is(err, io.EOF):
		f.logRarely("cannot read the rest of sudo's log of a break-glass session", err)
		f.abort(c, "sudo's log on the host was truncated or changed", true)
		return true
	case isComplete:
	case !filecheck.Exists(dir):
		f.abort(c, "sudo's log was removed from the host", true)
		return true
	default:
		end.Why = "the break-glass session ended before sudo closed its log"
	}
	return f.seal(c, new(recording.NewEvent(c.lastAt(), end))) == nil
}

// readOn adds a log's new events to the recording. It returns io.EOF once it has read them all, and nil if it stopped
// early because it reached maxPerPoll or could not seal a chunk.
func (f *logFollower) readOn(c *chain, log *followedLog) error {
	for size := 0; size < maxPerPoll; {
		if log.next == nil {
			e, err := log.Next()
			if err != nil {
				return err
			}
			log.next = &e
			log.read++
		}
		f.mu.Lock()
		// After a restart, the log is read again from its start. Skip the events that the recording already has.
		isNew := log.read > c.taken
		fits := !isNew || !f.isFull(c, *log.next) || f.seal(c, nil) == nil
		if isNew && fits {
			f.add(c, *log.next)
			size += len(log.next.Data) + eventCost
		}
		f.mu.Unlock()
		if !fits {
			return nil
		}
		log.next = nil
	}
	return nil
}
