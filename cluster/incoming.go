package cluster

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/rules/fsm"
	"pim-ssh/cluster/storage"
)

// incomingSnapshots wraps raft's snapshot store. A snapshot from another broker holds only the state, so the wrapper
// fetches the events that led to it before marking the snapshot as complete.
//
// Fetching the events in machine.Restore would be too late, because raft calls Restore after completing the snapshot. A
// crash in between would leave a snapshot whose events are missing from events.db. Also, raft keeps only the newest
// snapshots, so repeated failures would delete the older ones from which this broker can still start.
type incomingSnapshots struct {
	storage.CheckedSnapshots
	node *Node
}

// Create begins a snapshot.
func (a incomingSnapshots) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration,
	membersIndex uint64,
	transport raft.Transport) (raft.SnapshotSink, error) {
	sink, err := a.CheckedSnapshots.Create(version, index, term, members, membersIndex, transport)
	if err != nil {
		return nil, a.node.machine.full.note(err)
	}
	return &incomingSink{SnapshotSink: sink, node: a.node, index: index, term: term}, nil
}

// snapshotFlushBytes is how many bytes of a snapshot are written between flushes to disk. Flushing the whole snapshot
// at the end would keep the disk busy and delay raft's commits.
const snapshotFlushBytes = 1 << 20

// incomingSink is a snapshot being written.
type incomingSink struct {
	raft.SnapshotSink
	node        *Node
	index, term uint64 // the newest raft entry that the snapshot covers
	own         bool   // this broker took the snapshot itself, so it already has the events
	state       bytes.Buffer
	unflushed   int // bytes written since the last flush
}

// Write appends data to the snapshot. If the snapshot is from another broker, it also keeps the data in memory for
// fetchEvents.
func (s *incomingSink) Write(data []byte) (n int, err error) {
	err = s.node.machine.full.write(func() error {
		n, err = s.SnapshotSink.Write(data)
		return err
	})
	if !s.own {
		s.state.Write(data[:n])
	}
	s.unflushed += n
	if s.unflushed >= snapshotFlushBytes {
		s.unflushed = 0
		storage.WriteBackSnapshot(s.node.machine.disk.Dir, s.ID())
	}
	return n, err
}

// Close completes the snapshot. If the snapshot is from another broker, it first fetches the events that this broker
// lacks.
func (s *incomingSink) Close() error {
	if !s.own {
		if err := s.node.machine.full.write(s.fetchEvents); err != nil {
			return errors.Join(err, s.Cancel())
		}
	}
	if err := s.SnapshotSink.Close(); err != nil {
		return s.node.machine.full.note(err)
	}
	return s.node.adoptSnapshot(s.index, s.term)
}

// fetchEvents gets the events of a snapshot that another broker sent.
func (s *incomingSink) fetchEvents() error {
	if applied := s.node.raft.AppliedIndex(); s.index < applied {
		// Refuse the snapshot. Raft would reset the state to it, and then need later log entries that it has already
		// deleted.
		return fmt.Errorf("the leader's snapshot is out of date: it ends at raft index %d, and %d is already applied", s.index,
			applied)
	}
	state, err := fsm.DecodeState(s.state.Bytes())
	if err == nil {
		err = s.node.machine.catchUp(state)
	}
	if err != nil {
		return fmt.Errorf("cannot install the leader's snapshot: %w", err)
	}
	return nil
}

// adoptSnapshot is called once a snapshot is complete on disk. It deletes raft log entries that conflict with the
// snapshot, and tells the transport the snapshot's index.
func (n *Node) adoptSnapshot(index, term uint64) error {
	err := n.machine.disk.Do(storage.RaftFile, func() error {
		return storage.DropUnlessHolds(seamedLog{n.entries, n.seams}, index, term)
	})
	if err == nil {
		n.transport.NoteSnapshot(index)
	}
	return err
}

// adoptNewestSnapshot repeats adoptSnapshot at startup, in case the broker crashed just after completing a snapshot.
func (n *Node) adoptNewestSnapshot(kept storage.CheckedSnapshots) error {
	snapshots, err := kept.List()
	if err != nil || len(snapshots) == 0 {
		return err
	}
	return n.adoptSnapshot(snapshots[0].Index, snapshots[0].Term)
}
