package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
)

// machine implements raft.FSM. It owns the state, applies committed commands, and stores the resulting events (see
// store.go). Raft calls Apply, Snapshot and Restore from one goroutine.
//
// On any error that would make this broker's state differ from the others', the machine stops permanently and closes
// the channel m.failed. From then on it applies no commands, serves no reads and takes no snapshots.
type machine struct {
	log    *storage.EventLog
	disk   *storage.FailStop
	now    func() statement.Time
	logger *slog.Logger
	seams  Seams
	full   fullDisk

	snapshotted atomic.Uint64 // the state's event count in the raft snapshot that was last written or restored

	appending sync.Mutex // events.db has one writer at a time
	// These two signals wake the storeEvents goroutine. "folded" means that new events were applied to the state.
	// "awaited" means that a caller is waiting for them to reach the disk.
	folded, awaited signal

	mu                   sync.RWMutex // guards the fields below
	state                *fsm.State
	stored               uint64        // how many of the state's events are in events.db
	unstored             [][]byte      // the state's events that are not in events.db yet
	changed              chan struct{} // closed and replaced when the log grows
	lastApplied          uint64        // index of the last raft entry applied, or 0
	moved                chan struct{} // closed and replaced when lastApplied or stored changes
	cause                error         // why the machine stopped
	failed               chan struct{}
	fetch                fetch                // nil while the disk is being opened
	fetchArchiveSnapshot fetchArchiveSnapshot // nil while the disk is being opened
	clockLogged          statement.Time       // when checkClock last logged an error
}

func newMachine(log *storage.EventLog, disk *storage.FailStop, now func() statement.Time, said *slog.Logger,
	seams Seams) *machine {
	return &machine{log: log, disk: disk, now: now, logger: said, seams: seams, state: fsm.NewState(),
		full:    fullDisk{requests: make(chan chan struct{})},
		changed: make(chan struct{}), moved: make(chan struct{}),
		failed: make(chan struct{}), folded: make(signal, 1), awaited: make(signal, 1)}
}

// setFetch sets the functions that download missing events and archive snapshots. It is called once the node can reach
// other brokers.
func (m *machine) setFetch(events fetch, archived fetchArchiveSnapshot) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fetch = events
	m.fetchArchiveSnapshot = archived
}

// applied is what Apply returns: the answer to one command.
type applied struct {
	outcome fsm.Outcome
	err     error
}

// Apply handles one committed command in two steps: it computes the command's events, and then applies them to the
// state. Only the second step takes the write lock. The first can read the state without it, because no other goroutine
// changes the state.
func (m *machine) Apply(entry *raft.Log) any {
	m.seams.pass(PointApply)
	if err := m.stopped(); err != nil {
		return applied{err: err}
	}
	outcome, err := m.apply(entry.Data)
	var refused *broker.Error
	if err != nil && (fsm.MustStop(err) || !errors.As(err, &refused)) {
		m.fail(fmt.Errorf("raft entry %d: %w", entry.Index, err))
		return applied{err: m.stopped()}
	}
	m.markApplied(entry.Index)
	return applied{outcome, err}
}

// markApplied wakes everybody who waits for a raft entry.
func (m *machine) markApplied(entry uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lastApplied = entry
	m.notifyMoved()
}

// notifyMoved wakes everybody who waits for an entry to be applied or an event to be stored. The caller holds mu.
func (m *machine) notifyMoved() {
	close(m.moved)
	m.moved = make(chan struct{})
}

func (m *machine) apply(data []byte) (fsm.Outcome, error) {
	command, err := storage.DecodeEntry(data)
	if err != nil {
		return fsm.Outcome{}, err
	}

	m.checkClock(command.At)
	decided, refusal := fsm.Decide(m.state, command)
	if refusal != nil && fsm.MustStop(refusal) {
		return fsm.Outcome{}, refusal
	}
	if len(decided.Events) == 0 {
		return decided.Outcome, refusal
	}

	leaves := make([][]byte, len(decided.Events))
	for i, e := range decided.Events {
		if e.Head().Index != m.state.Index()+uint64(i) {
			return fsm.Outcome{}, fmt.Errorf("got event %d, but expected event %d: %w", e.Head().Index, m.state.Index()+
				uint64(i), fsm.ErrDiverged)
		}
		if leaves[i], err = event.Encode(e); err != nil {
			return fsm.Outcome{}, err
		}
	}

	if err := m.fold(command.Kind, decided.Events, leaves); err != nil {
		return fsm.Outcome{}, err
	}
	return decided.Outcome, refusal
}

// stopped returns why the machine has stopped, or nil.
func (m *machine) stopped() error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.cause
}

// notifyGrown wakes everybody who waits for events. The caller holds mu.
func (m *machine) notifyGrown() {
	close(m.changed)
	m.changed = make(chan struct{})
}

// checkClock logs an error if the leader's timestamp on a command is well ahead of this broker's clock. It logs at most
// once a minute.
func (m *machine) checkClock(at statement.Time) {
	now := m.now()
	if at <= now.Add(event.MaxSkew) || (now < m.clockLogged.Add(60) && now >= m.clockLogged) {
		return
	}
	m.clockLogged = now
	m.logger.Error("CLOCK: the leader's timestamps are ahead of this broker's clock; check both clocks, and if they are right, the leader may be compromised",
		"stamped", at, "clock", now)
}

// fail stops the state machine permanently after a fatal error. Only the first cause is kept.
func (m *machine) fail(cause error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stop(cause)
}

// stop is like fail, for a caller that already holds mu.
func (m *machine) stop(cause error) {
	if m.cause == nil {
		m.cause = cause
		close(m.failed)
	}
}

// read calls fn with the state. fn must neither keep it nor take long.
func (m *machine) read(fn func(*fsm.State)) error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.cause != nil {
		return m.cause
	}
	fn(m.state)
	return nil
}

// waitForEntry waits until the raft entry with this index was applied.
func (m *machine) waitForEntry(ctx context.Context, entry uint64) error {
	for {
		m.mu.RLock()
		done := m.lastApplied
		moved := m.moved
		m.mu.RUnlock()
		if done >= entry {
			return nil
		}

		select {
		case <-moved:
		case <-m.failed:
			return m.cause
		case <-ctx.Done():
			return fmt.Errorf("raft entry %d of %d: %w", done, entry, ctx.Err())
		}
	}
}

// grows returns the channel that is closed when the log grows.
func (m *machine) grows() <-chan struct{} {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.changed
}
