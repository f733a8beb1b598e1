package cluster

import (
	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/cluster/storage"
)

// Seams are hooks through which tests change a node's behaviour. Any field may be nil. Production uses the zero value,
// and a test in cmd/layout_test.go checks that no program refers to this type.
type Seams struct {
	// Write wraps each durable write. It can call do, or return an error instead.
	Write func(at Point, do func() error) error
	// Pass is called when the node reaches a Point that is not a disk write. No lock is held, so a test may block in it
	// to delay the node.
	Pass func(at Point)
	// Tune changes how raft is run.
	Tune func(*raft.Config)
	// NewRaft is called instead of raft.NewRaft.
	NewRaft NewRaft
	// Store changes how raft.db is opened.
	Store func(*bbolt.Options)
	// Events holds the test hooks for the event log's storage.
	Events storage.Hooks
	// Verify replaces the check in which a majority confirms that this node is still the leader.
	Verify func(*raft.Raft) raft.Future
	// Evolve replaces fsm.Evolve, which applies an event to the state.
	Evolve func(*fsm.State, event.Event)
}

// NewRaft is the type of raft.NewRaft.
type NewRaft func(*raft.Config, raft.FSM, raft.LogStore, raft.StableStore, raft.SnapshotStore,
	raft.Transport) (*raft.Raft, error)

// Point names a step in storing or applying data at which a test can inject a delay or a fault.
type Point string

// The points at which tests can intervene. All except PointApply are disk writes.
const (
	PointLog   Point = "raft log"      // writing log entries to raft.db
	PointVote  Point = "term and vote" // writing raft's term or vote to raft.db
	PointApply Point = "apply"         // just before the state machine handles a committed entry
	// PointEvents is the write of a batch of events to events.db.
	PointEvents   Point = "events"
	PointSnapshot Point = "snapshot" // writing a raft snapshot to disk
	PointSeal     Point = "seal"     // one step of moving old events from events.db into compressed files
	PointDrop     Point = "drop"     // an archive snapshot replaces the archived events
)

func (s Seams) write(at Point, do func() error) error {
	if s.Write == nil {
		return do()
	}
	return s.Write(at, do)
}

func (s Seams) pass(at Point) {
	if s.Pass != nil {
		s.Pass(at)
	}
}

func (s Seams) tune(config *raft.Config) *raft.Config {
	if s.Tune != nil {
		s.Tune(config)
	}
	return config
}

func (s Seams) newRaft() NewRaft {
	if s.NewRaft != nil {
		return s.NewRaft
	}
	return raft.NewRaft
}

func (s Seams) evolve(state *fsm.State, event event.Event) {
	if s.Evolve != nil {
		s.Evolve(state, event)
		return
	}
	fsm.Evolve(state, event)
}

// seamedLog is raft's log store with every write passed through Seams.Write.
type seamedLog struct {
	raft.LogStore
	seams Seams
}

// StoreLog stores one entry.
func (s seamedLog) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

// StoreLogs stores entries.
func (s seamedLog) StoreLogs(entries []*raft.Log) error {
	return s.seams.write(PointLog, func() error { return s.LogStore.StoreLogs(entries) })
}

// DeleteRange deletes a range of entries, by way of the test's write hook.
func (s seamedLog) DeleteRange(first, last uint64) error {
	return s.seams.write(PointLog, func() error { return s.LogStore.DeleteRange(first, last) })
}

// seamedVotes wraps raft's store for the term and vote, so that tests can intercept each write with the hook
// Seams.Write.
type seamedVotes struct {
	raft.StableStore
	seams Seams
}

// Set stores a value.
func (s seamedVotes) Set(key, value []byte) error {
	return s.seams.write(PointVote, func() error { return s.StableStore.Set(key, value) })
}

// SetUint64 stores a number.
func (s seamedVotes) SetUint64(key []byte, value uint64) error {
	return s.seams.write(PointVote, func() error { return s.StableStore.SetUint64(key, value) })
}
