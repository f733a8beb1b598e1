package cluster

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/rules/fsm"
	"pim-ssh/cluster/storage"
)

// Snapshot freezes the state. Raft then calls Persist on another goroutine, while commands are applied.
func (m *machine) Snapshot() (raft.FSMSnapshot, error) {
	if err := m.flush(); err != nil { // Store all events first, because raft deletes the commands that a snapshot covers.
		return nil, err
	}
	return frozenState{m, m.state.Freeze(), m.state.Index()}, nil
}

// Restore replaces the state with a raft snapshot. It first fetches any of the snapshot's events that the event log
// lacks.
func (m *machine) Restore(stored io.ReadCloser) error {
	defer stored.Close()
	data, err := io.ReadAll(stored)
	if err != nil {
		return fmt.Errorf("cannot read the snapshot: %w", err)
	}
	state, err := fsm.DecodeOwnState(data)
	if err != nil {
		return fmt.Errorf("cannot decode the snapshot: %w", err)
	}

	if err := m.flush(); err != nil {
		return err
	}
	if err := m.catchUp(state); err != nil {
		return err
	}

	// Warm up the cache behind the state's digest. The first digest must hash every host, which would otherwise delay
	// the next Tick command.
	state.Digest()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state = state
	m.stored = state.Index()
	m.snapshotted.Store(state.Index())
	m.notifyGrown()
	return nil
}

// frozenState implements raft.FSMSnapshot. It holds a point-in-time copy of the state, which Persist writes to disk.
type frozenState struct {
	of     *machine
	state  *fsm.Frozen
	events uint64
}

// Persist encodes and writes the state.
func (f frozenState) Persist(sink raft.SnapshotSink) error {
	if into, is := sink.(*incomingSink); is {
		into.own = true
	}

	var errEncode error // kept separate, because an encoding error is not a disk failure
	err := f.of.disk.Do(storage.SnapshotsDir, func() error {
		return f.of.seams.write(PointSnapshot, func() error {
			buffered := bufio.NewWriterSize(sink, 64<<10)
			errEncode = f.state.Encode(buffered)
			if err := buffered.Flush(); err != nil || errEncode != nil {
				return errors.Join(err, sink.Cancel())
			}
			return sink.Close()
		})
	})

	if err = cmp.Or(err, errEncode); err == nil {
		f.of.snapshotted.Store(f.events)
	}
	return err
}

// Release implements raft.FSMSnapshot, and does nothing.
func (f frozenState) Release() {}
