package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"pim-ssh/broker/audit/archive/carryover"
	"pim-ssh/broker/event"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
)

// First returns the index from which this broker holds the events. Before it Events returns carryover.ErrArchived,
// unless it is asked for one event that the carryover keeps.
func (n *Node) First() uint64 { return n.machine.log.First() }

// Carryover reads what stands for the events before First; nil if there are none.
func (n *Node) Carryover() (*carryover.Carryover, error) {
	c, err := n.machine.log.Carryover()
	if errors.Is(err, storage.ErrDamaged) {
		n.machine.fail(err)
	}
	if err != nil {
		return nil, unavailable(err)
	}
	return c, nil
}

// carryoverProof caches the statement that names this broker's carryover.
type carryoverProof struct {
	mu    sync.Mutex // guards the fields below; held while it is looked for
	size  uint64
	proof *statement.Proof
}

// CarryoverProof returns First, and the operator's statement about the carryover; nil if nothing is dropped.
func (n *Node) CarryoverProof() (uint64, *statement.Proof, error) {
	known := &n.carryoverProof
	known.mu.Lock()
	defer known.mu.Unlock()
	if known.size != n.First() {
		c, err := n.Carryover()
		if err != nil {
			return 0, nil, err
		}
		proof, err := n.findStatement(c)
		if err != nil {
			return 0, nil, err
		}
		known.size = c.Size()
		known.proof = &proof
	}
	return known.size, known.proof, nil
}

// findStatement looks in the state, which has the newest statements, and then in the events behind the carryover.
func (n *Node) findStatement(c *carryover.Carryover) (statement.Proof, error) {
	var found []fsm.Archived
	err := n.machine.read(func(state *fsm.State) { found = state.Archived() })
	for next := c.Size(); err == nil; {
		if at := slices.IndexFunc(found, func(a fsm.Archived) bool { return c.IsNamedBy(a.Body()) }); at >= 0 {
			return found[at].Proof, nil
		}
		var leaves [][]byte
		if leaves, _, err = n.Events(next, catchUpBatch); err == nil && len(leaves) == 0 {
			err = errors.New("this broker has not yet received the signed message that authorises its archive snapshot")
		}
		found = archivedIn(leaves)
		next = next + uint64(len(leaves))
	}
	return statement.Proof{}, unavailable(err)
}

func archivedIn(leaves [][]byte) (found []fsm.Archived) {
	for _, leaf := range leaves {
		if !event.MayBeKind(leaf, "RecordArchived") {
			continue
		}
		e, _ := event.Decode(leaf) // it was decoded before it was stored
		if archived, is := e.(*event.RecordArchived); is {
			found = append(found, fsm.Archived{Index: archived.Index, Proof: archived.Proof})
		}
	}
	return found
}

// fetchCarryover gets what stands for the events that the leader has dropped. It asks only the leader, whose snapshot
// this broker takes anyway: a statement in the record may be untrue, and nothing here can tell that of kept events.
func (n *Node) fetchCarryover(snapshot *fsm.State) (*carryover.Carryover, error) {
	leader := n.Leader()
	if leader == "" || leader == n.name || n.peers == nil {
		return nil, errNoLeader
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		select {
		case <-n.closing:
			cancel()
		case <-ctx.Done():
		}
	}()
	c, err := n.carryoverFrom(ctx, leader, snapshot)
	if err != nil {
		return nil, fmt.Errorf("cannot use the archive snapshot of %s: %w", leader, err)
	}
	n.log.Info("starting from another broker's archive snapshot", "broker", leader, "events", c.Size())
	return c, nil
}

// carryoverFrom asks the leader. An operator must have signed its carryover, and the snapshot must know of that.
func (n *Node) carryoverFrom(ctx context.Context, leader statement.BrokerName,
	snapshot *fsm.State) (*carryover.Carryover, error) {
	data, proof, err := n.peers.Carryover(ctx, leader)
	if err != nil {
		return nil, err
	}
	known := knownPolicies{chain: n.Chain()}
	_ = known.learn(snapshot.Chain().Packed(0)) // what does not follow proves no operator
	c, err := carryover.Open(data, proof, known.chain)
	if err != nil {
		n.log.Error("another broker's archive snapshot FAILED verification", "broker", leader, "error", err)
		return nil, err
	}
	if c.Size() <= n.machine.log.Len() || c.Size() > snapshot.Index() ||
		!wasFiled(c, fsm.Archived{Proof: proof}.Body(), snapshot.Archived()) {
		return nil, fmt.Errorf("its %d events do not lead to the leader's snapshot", c.Size())
	}
	return c, nil
}

// wasFiled reports whether a state has a statement about a carryover, or may have forgotten it: while a feed is down,
// brokers stay at an old one.
func wasFiled(c *carryover.Carryover, body statement.Archive, newest []fsm.Archived) bool {
	return slices.ContainsFunc(newest, func(a fsm.Archived) bool { return c.IsNamedBy(a.Body()) }) ||
		(len(newest) == fsm.MaxArchived && body.Created < newest[0].Body().Created)
}
