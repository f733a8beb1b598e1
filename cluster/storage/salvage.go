package storage

import (
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
)

// salvageBatch is how many events are read at once.
const salvageBatch = 512

// Salvaged is the data recovered from a stopped broker's disk: its events and the state that they produce.
type Salvaged struct {
	ArchiveSnapshot *carryover.Snapshot // the archive snapshot; nil if no events were dropped
	State           *fsm.State
	// FromRaftLog is how many events were missing from the event log, and were recreated from the raft log. They are
	// recovered too, because the leader may have confirmed them to clients before it was lost.
	FromRaftLog int
	RaftError   error // why the raft log could not be used, or nil

	log         *EventLog
	fromRaftLog [][]byte // the events found only in the raft log
}

// Salvage recovers the events from a stopped broker's disk, without changing the disk. The caller closes the result.
//
// It treats all entries in the raft log as committed. With the other brokers gone, nobody can tell which ones really
// were, and an acknowledged write must not be lost. If raft.db or the snapshots are damaged, it returns only the events
// in the event log, and sets RaftError.
func Salvage(dir string) (*Salvaged, error) {
	path := filepath.Join(dir, EventsFile)
	if _, err := os.Stat(path); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrEmpty, err)
	}
	log, err := eventsToRead(dir)
	if err != nil {
		return nil, err
	}

	s := &Salvaged{log: log}
	if s.ArchiveSnapshot, err = log.readArchiveSnapshot(); err == nil {
		s.State, err = s.fold()
	}
	if err != nil {
		return nil, errors.Join(err, log.Close())
	}

	if s.RaftError = s.addFromRaftLog(dir); s.RaftError != nil {
		s.fromRaftLog = nil
		if s.State, err = s.fold(); err != nil {
			return nil, errors.Join(err, log.Close())
		}
	}
	s.FromRaftLog = len(s.fromRaftLog)
	return s, nil
}

// Close closes the disk.
func (s *Salvaged) Close() error { return s.log.Close() }

// Events yields every event after the archive snapshot, in order.
func (s *Salvaged) Events() iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		for leaf, err := range s.log.all {
			if !yield(leaf, err) || err != nil {
				return
			}
		}
		for _, leaf := range s.fromRaftLog {
			if !yield(leaf, nil) {
				return
			}
		}
	}
}

// eventsToRead opens an event log without changing a byte of it.
func eventsToRead(dir string) (*EventLog, error) {
	db, err := openToRead(filepath.Join(dir, EventsFile))
	if err != nil {
		return nil, err
	}
	l := &EventLog{dir: dir, db: db}
	if err := l.load(); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", db.Path(), err), l.Close())
	}
	return l, nil
}

// all yields every event that is not archived, in order. Unlike Read, it does not mark the data directory as corrupt if
// an event fails verification.
func (l *EventLog) all(yield func([]byte, error) bool) {
	for next := l.First(); ; {
		leaves, err := l.checked(next, salvageBatch)
		if err != nil {
			yield(nil, err)
			return
		}
		for _, leaf := range leaves {
			if !yield(leaf, nil) {
				return
			}
		}
		next += uint64(len(leaves))
		if len(leaves) == 0 {
			return
		}
	}
}

// fold replays the event log and returns the resulting state.
func (s *Salvaged) fold() (*fsm.State, error) {
	state, err := s.ArchiveSnapshot.State()
	if err != nil {
		return nil, err
	}

	for leaf, err := range s.log.all {
		if err != nil {
			return nil, err
		}
		event, err := event.Decode(leaf)
		if err == nil && event.Head().Index != state.Index() {
			err = fmt.Errorf("it has index %d", event.Head().Index)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: event %d: %w: %w", EventsFile, state.Index(), ErrDamaged, err)
		}
		fsm.Evolve(state, event)
	}
	return state, nil
}

// addFromRaftLog replays the commands in the raft log after the newest snapshot. The resulting events must match those
// in events.db, and any beyond its end are added.
func (s *Salvaged) addFromRaftLog(dir string) error {
	if _, err := readValues(filepath.Join(dir, RaftFile)); err != nil {
		return err
	}
	store, err := raftToRead(dir)
	if err != nil {
		return fmt.Errorf("%s: %w: %w", RaftFile, ErrDamaged, err)
	}
	defer store.Close()

	state, applied, err := newestSnapshot(filepath.Join(dir, SnapshotsDir))
	if err != nil {
		return err
	}
	var last uint64
	if err := guarded(func() (err error) { last, err = store.LastIndex(); return err }); err != nil {
		return err
	}

	for index := applied + 1; index <= last; index++ {
		var entry raft.Log
		if err := guarded(func() error { return CheckedLog{store}.GetLog(index, &entry) }); err != nil {
			return fmt.Errorf("raft entry %d: %w", index, err)
		}
		if entry.Type != raft.LogCommand {
			continue
		}
		if err := s.decide(state, entry.Data); err != nil {
			return fmt.Errorf("raft entry %d: %w", index, err)
		}
	}

	if have := s.State.Index(); state.Index() < have {
		return fmt.Errorf("%s ends at event %d of %d: %w", RaftFile, state.Index(), have, ErrDamaged)
	}
	s.State = state
	return nil
}

// decide replays one command from the raft log on state.
func (s *Salvaged) decide(state *fsm.State, data []byte) error {
	command, err := DecodeEntry(data)
	if err != nil {
		return err
	}
	decided, err := fsm.Decide(state, command)
	if err != nil && fsm.MustStop(err) {
		return err
	}

	for _, e := range decided.Events {
		leaf, err := event.Encode(e)
		if err != nil {
			return err
		}
		if state.Index() >= s.State.Index() {
			s.fromRaftLog = append(s.fromRaftLog, leaf)
		} else if err := s.log.checkSame(state.Index(), [][]byte{leaf}); err != nil {
			return err
		}
		fsm.Evolve(state, e)
	}
	return nil
}

// newestSnapshot returns the newest snapshot's state and raft index, or an empty state and 0 if there is no snapshot.
func newestSnapshot(dir string) (*fsm.State, uint64, error) {
	names, err := snapshotNames(dir)
	if err != nil || len(names) == 0 {
		return fsm.NewState(), 0, err
	}

	newest := filepath.Join(dir, names[len(names)-1])
	var state *fsm.State
	of, err := readSnapshotInfo(newest)
	if err == nil {
		var data []byte
		if data, err = os.ReadFile(filepath.Join(newest, snapshotState)); err == nil {
			state, err = fsm.DecodeState(data)
		}
	}
	if err != nil {
		return nil, 0, fmt.Errorf("snapshot %s: %w: %w", filepath.Base(newest), ErrDamaged, err)
	}
	return state, of.Index, nil
}
