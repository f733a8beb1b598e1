package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
)

const (
	catchUpBatch = 256 // events that are fetched and checked at once
	fetchTimeout = 5 * time.Second
)

// fetch is a function that downloads committed events, starting at index. It returns at least one, and none from index
// "to" onwards. The argument "before" is the running checksum of all earlier events, which is needed to verify the new
// ones.
type fetch func(index, to uint64, before statement.Hash) ([][]byte, error)

// fetchArchiveSnapshot is a function that downloads and verifies an archive snapshot, to skip over events that can no longer
// be fetched. The archive snapshot must end after this broker's last event, and no later than the given state from a
// raft snapshot.
type fetchArchiveSnapshot func(snapshot *fsm.State) (*carryover.Snapshot, error)

// catchUp fetches the events that this broker lacks, after another broker has sent it a raft snapshot. The snapshot
// holds only the state, not the events that led to it.
//
// To verify the events, catchUp replays them on a copy of this broker's state, and checks that the result equals the
// raft snapshot. If the leader has archived and deleted some of them, the replay starts from the leader's archive
// snapshot instead.
//
// catchUp does not hold the state's lock, because fetching must read the state to choose a broker. Raft may therefore
// apply commands meanwhile. That is safe, because those commands produce the same events that we fetch.
func (m *machine) catchUp(snapshot *fsm.State) error {
	if m.log.Len() >= snapshot.Index() {
		return nil
	}
	if m.fetch == nil {
		return fmt.Errorf("the snapshot has %d events, but %s has only %d: %w", snapshot.Index(), storage.EventsFile,
			m.log.Len(), storage.ErrDamaged)
	}

	// Replay the events on a copy of the state. The real state must stay untouched, because raft may still apply the
	// same changes to it.
	folded, err := m.copyState()
	// Flush, so that the event log holds every event that the copied state has applied.
	if err := errors.Join(err, m.flush()); err != nil {
		return err
	}

	for folded.Index() < snapshot.Index() {
		from := folded.Index()
		if err = m.catchUpSome(folded, snapshot.Index()); errors.Is(err, carryover.ErrArchived) {
			folded, err = m.skipArchived(from, snapshot)
		}
		if err != nil {
			return fmt.Errorf("cannot fetch the events from index %d: %w", from, err)
		}
	}

	if folded.Digest() != snapshot.Digest() {
		err := fmt.Errorf("replaying the events up to %d does not reproduce the leader's snapshot: %w", folded.Index(),
			fsm.ErrDiverged)
		m.fail(err)
		return err
	}
	return nil
}

// copyState returns a copy of the state.
func (m *machine) copyState() (*fsm.State, error) {
	var frozen *fsm.Frozen
	if err := m.read(func(state *fsm.State) { frozen = state.Freeze() }); err != nil {
		return nil, err
	}
	var data bytes.Buffer
	if err := frozen.Encode(&data); err != nil {
		return nil, err
	}
	return fsm.DecodeOwnState(data.Bytes())
}

// skipArchived jumps over archived events, starting at index, that can no longer be replayed. It returns the state
// after those events, which it takes from an archive snapshot. If this broker has no suitable archive snapshot yet, it
// first downloads and stores one.
func (m *machine) skipArchived(index uint64, snapshot *fsm.State) (*fsm.State, error) {
	if index >= m.log.First() {
		c, err := m.fetchArchiveSnapshot(snapshot)
		if err == nil {
			err = m.drop(c)
		}
		if err != nil {
			return nil, err
		}
		return c.State()
	}
	c, err := m.log.ArchiveSnapshot()
	if err != nil {
		return nil, err
	}
	return c.State()
}

// catchUpSome applies the next batch of events to the given state. It reads the events from disk if an earlier attempt
// stored them, and otherwise fetches and stores them first.
func (m *machine) catchUpSome(folded *fsm.State, to uint64) error {
	index := folded.Index()
	leaves, err := m.log.Read(index, int(min(to-index, catchUpBatch)))
	if err == nil && len(leaves) == 0 {
		var before statement.Hash
		if before, err = m.log.Sum(index); err == nil {
			leaves, err = m.fetch(index, to, before)
		}
		if err == nil {
			err = m.append(index, leaves)
		}
	}
	if err != nil {
		return err
	}

	for _, leaf := range leaves {
		event, err := event.Decode(leaf)
		if err != nil {
			return err
		}
		fsm.Evolve(folded, event)
	}
	return nil
}

// fetch downloads events that this broker missed. Any other broker may supply them, because they are verified against a
// checksum from the leader. A broker that sent altered events is not asked again.
//
// It returns carryover.ErrArchived only if the leader itself has archived and deleted the events.
func (n *Node) fetch(index, to uint64, before statement.Hash) ([][]byte, error) {
	leader := n.Leader()
	if leader == "" || leader == n.name || n.peers == nil {
		return nil, errNoLeader
	}

	ctx, cancel := context.WithTimeout(context.Background(), fetchTimeout)
	defer cancel()
	to = min(to, index+catchUpBatch)
	want, err := n.peers.Sum(ctx, leader, to)
	if err != nil {
		return nil, fmt.Errorf("cannot get their checksum from %s: %w", leader, err)
	}

	var all []error
	for _, from := range n.sources(leader) {
		events, err := n.fetchFrom(from, index, to)
		if sum := before; err == nil {
			for _, leaf := range events {
				sum = event.NextSum(sum, leaf)
			}
			if sum == want {
				return events, nil
			}
			err = errors.New("the events do not match the leader's checksum")
			n.log.Error("another broker sent ALTERED events; no more events will be fetched from it", "broker", from, "from", index,
				"leader", leader)
		}
		// That peer has already dropped events that the leader still has. This is no reason to distrust it.
		if errors.Is(err, carryover.ErrArchived) && from != leader {
			continue
		}
		n.distrusted[from] = true
		all = append(all, fmt.Errorf("from %s: %w", from, err))
	}

	clear(n.distrusted) // every broker failed, so the next attempt tries them all again
	return nil, errors.Join(all...)
}

// sources returns the brokers to ask for events. The leader comes last because it is the busiest.
func (n *Node) sources(leader statement.BrokerName) []statement.BrokerName {
	chain := n.Chain()
	all := slices.DeleteFunc(lists.SortedKeys(chain.Current().Brokers), func(name statement.BrokerName) bool {
		return name == n.name || name == leader || n.distrusted[name]
	})
	return append(all, leader)
}

// fetchFrom asks one broker for all events of a range.
func (n *Node) fetchFrom(from statement.BrokerName, index, to uint64) ([][]byte, error) {
	var events [][]byte
	for uint64(len(events)) < to-index {
		select {
		case <-n.closing:
			return nil, errors.New("this broker is stopping")
		default:
		}

		ctx, cancel := context.WithTimeout(context.Background(), fetchTimeout)
		some, err := n.peers.Events(ctx, from, index+uint64(len(events)))
		cancel()
		if err == nil && len(some) == 0 {
			err = fmt.Errorf("the broker has no events from index %d onwards", index+uint64(len(events)))
		}
		if err != nil {
			return nil, err
		}
		events = append(events, some...)
	}
	return events[:to-index], nil
}
