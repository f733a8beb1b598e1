package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/cluster/storage"
)

// Events are applied to the state first, and written to events.db later, in batches. Responses, reads and streams do
// not wait for that write, because after a crash the events are recreated from the raft log.
//
// Raft snapshots, audit log checkpoints and checksums must wait for it. They are compared with events.db at the next
// start, so they must never be ahead of it.
const (
	storeDelay  = 100 * time.Millisecond // how long to collect events before a write, unless a caller is waiting
	maxUnstored = 4096                   // Apply blocks while more events than this are unwritten
)

// signal is a channel with a buffer of one, for waking a goroutine. If the goroutine is busy, the signal stays pending
// until it next receives.
type signal chan struct{}

func (s signal) set() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// batchedKinds lists the frequent commands, whose events are applied to the state first and written to disk later, in
// batches.
//
// The events of all other commands are written first, because they can immediately change how the node behaves. For
// example, a policy may replace a broker's key. Once the node refuses the old key, a crash must not make it forget the
// new one.
var batchedKinds = []fsm.CommandKind{fsm.FileRequest, fsm.FileDecision, fsm.IssueCertificate, fsm.EndAccess,
	fsm.EnrolHost, fsm.ReportHost}

// fold applies a command's events to the state, and queues their encoded form for storeEvents.
func (m *machine) fold(kind fsm.CommandKind, events []event.Event, leaves [][]byte) error {
	if !slices.Contains(batchedKinds, kind) {
		if err := m.flush(); err != nil {
			return err
		}
		// Write these events to disk before applying them. The code below queues them for writing again. That is
		// harmless, because the event log only checks that an event it already has is identical.
		if err := m.appendOrFree(m.state.Index(), leaves); err != nil {
			return err
		}
	}

	m.mu.Lock()
	for _, event := range events {
		m.seams.evolve(m.state, event)
	}
	m.unstored = append(m.unstored, leaves...)
	m.notifyGrown()
	m.mu.Unlock()

	m.folded.set()
	return m.waitForStored(max(m.state.Index(), maxUnstored) - maxUnstored)
}

// append writes events to the event log. It takes a lock, because catchUp may be storing the events for an incoming
// snapshot at the same time.
func (m *machine) append(index uint64, leaves [][]byte) error {
	return m.disk.Do(storage.EventsFile, func() error {
		return m.seams.write(PointEvents, func() error {
			m.appending.Lock()
			defer m.appending.Unlock()
			return m.log.Append(index, leaves)
		})
	})
}

// storeEvents writes applied events to events.db in batches. When stop is closed, it writes the last batch and returns.
func (m *machine) storeEvents(stop <-chan struct{}) {
	for {
		select {
		case <-m.folded:
		case <-stop:
			m.storeBatch()
			return
		}

		m.mu.RLock()
		empty := len(m.unstored) == 0
		m.mu.RUnlock()
		// If there is nothing to write, start over without consuming the m.awaited signal. The signal may be meant for
		// events that are about to arrive, and those must be written without delay.
		if empty {
			continue
		}

		select {
		case <-m.awaited:
		case <-stop:
		case <-time.After(storeDelay):
		}
		m.storeBatch()
	}
}

func (m *machine) storeBatch() {
	m.mu.RLock()
	index := m.stored
	batch := m.unstored
	m.mu.RUnlock()
	if len(batch) == 0 || m.stopped() != nil {
		return
	}

	err := m.appendOrFree(index, batch)
	m.mu.Lock()
	defer m.mu.Unlock()
	if err != nil {
		m.stop(err)
		return
	}
	m.stored += uint64(len(batch))
	m.unstored = slices.Clone(m.unstored[len(batch):])
	m.notifyMoved()
}

// events returns at most limit events from index on, whether or not they are stored yet.
func (m *machine) events(index uint64, limit int) ([][]byte, error) {
	m.mu.RLock()
	first := m.stored
	unstored := m.unstored
	m.mu.RUnlock()

	events, err := m.log.Read(index, limit)
	next := index + uint64(len(events))
	if err != nil || len(events) >= limit || next < first || next >= first+uint64(len(unstored)) {
		return events, err
	}
	unstored = unstored[next-first:]
	return append(events, unstored[:min(len(unstored), limit-len(events))]...), nil
}

// waitForEvents waits until the state has applied the given number of events.
func (m *machine) waitForEvents(ctx context.Context, events uint64) error {
	for {
		m.mu.RLock()
		have := m.state.Index()
		changed := m.changed
		m.mu.RUnlock()
		if have >= events {
			return nil
		}
		select {
		case <-changed:
		case <-m.failed:
			return m.cause
		case <-ctx.Done():
			return fmt.Errorf("event %d of %d: %w", have, events, ctx.Err())
		}
	}
}

// waitForStored waits until the given number of events are in events.db. They must already be applied to the state.
func (m *machine) waitForStored(events uint64) error {
	for {
		m.mu.RLock()
		have := m.stored
		moved := m.moved
		m.mu.RUnlock()
		if have >= events {
			return nil
		}
		m.awaited.set()
		select {
		case <-moved:
		case <-m.failed:
			return m.cause
		}
	}
}

// readStored calls fn with the state, and returns when all events of that state are stored.
func (m *machine) readStored(fn func(*fsm.State)) error {
	var seen uint64
	if err := m.read(func(state *fsm.State) { seen = state.Index(); fn(state) }); err != nil {
		return err
	}
	return m.waitForStored(seen)
}

// flush waits until every applied event is stored.
func (m *machine) flush() error { return m.readStored(func(*fsm.State) {}) }
