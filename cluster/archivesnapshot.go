package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
)

// First returns the index of the oldest event that this broker still holds. Earlier events were archived and deleted,
// and Events returns carryover.ErrArchived for them. The exception is the few events that were copied into the archive
// snapshot, which can still be read one at a time.
func (n *Node) First() uint64 { return n.machine.log.First() }

// ArchiveSnapshot reads the archive snapshot that replaces the events before First. It is nil if no events were dropped.
func (n *Node) ArchiveSnapshot() (*carryover.Snapshot, error) {
	c, err := n.machine.log.ArchiveSnapshot()
	if errors.Is(err, storage.ErrDamaged) {
		n.machine.fail(err)
	}
	if err != nil {
		return nil, unavailable(err)
	}
	return c, nil
}

// archiveSnapshotProof caches the operator's signed message that authorises this broker's archive snapshot.
type archiveSnapshotProof struct {
	mu    sync.Mutex // guards the fields below; also held while findStatement fills the cache
	size  uint64
	proof *statement.Proof
}

// ArchiveSnapshotProof returns the number of dropped events, and the operator's signed message that authorises their archive
// snapshot. The message is nil if no events were dropped.
func (n *Node) ArchiveSnapshotProof() (uint64, *statement.Proof, error) {
	known := &n.archiveSnapshotProof
	known.mu.Lock()
	defer known.mu.Unlock()

	if known.size != n.First() {
		c, err := n.ArchiveSnapshot()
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

// findStatement finds the message in which an operator signed the archive snapshot c. It looks in the state first. The
// state keeps only the newest such messages, so if necessary it then scans the events that follow c.
func (n *Node) findStatement(c *carryover.Snapshot) (statement.Proof, error) {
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
		next += uint64(len(leaves))
	}
	return statement.Proof{}, unavailable(err)
}

func archivedIn(leaves [][]byte) (found []fsm.Archived) {
	for _, leaf := range leaves {
		if !event.MayBeKind(leaf, "RecordArchived") {
			continue
		}
		e, _ := event.Decode(leaf) // every event was decoded successfully before it was stored
		if archived, is := e.(*event.RecordArchived); is {
			found = append(found, fsm.Archived{Index: archived.Index, Proof: archived.Proof})
		}
	}
	return found
}

// fetchArchiveSnapshot downloads the leader's archive snapshot, which replaces the archived events that the leader has
// deleted.
//
// It asks no other broker. An operator may have signed an incorrect archive snapshot, and without the events we cannot
// detect that, so we have to trust the sender. We already trust the leader for the raft snapshot.
func (n *Node) fetchArchiveSnapshot(snapshot *fsm.State) (*carryover.Snapshot, error) {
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

	c, err := n.archiveSnapshotFrom(ctx, leader, snapshot)
	if err != nil {
		return nil, fmt.Errorf("cannot use the archive snapshot of %s: %w", leader, err)
	}
	n.log.Info("starting from another broker's archive snapshot", "broker", leader, "events", c.Size())
	return c, nil
}

// archiveSnapshotFrom downloads the leader's archive snapshot and verifies it. An operator must have signed it, and the given
// state, which comes from a raft snapshot, must show that the cluster accepted the operator's message.
func (n *Node) archiveSnapshotFrom(ctx context.Context, leader statement.BrokerName,
	snapshot *fsm.State) (*carryover.Snapshot, error) {
	data, proof, err := n.peers.ArchiveSnapshot(ctx, leader)
	if err != nil {
		return nil, err
	}

	known := knownPolicies{chain: n.Chain()}
	// To check the operator's signature, we may need newer policy revisions from the raft snapshot. The error can be
	// ignored, because an invalid revision is simply not added.
	_ = known.learn(snapshot.Chain().Packed(0))
	c, err := carryover.Open(data, proof, known.chain)
	if err != nil {
		n.log.Error("another broker's archive snapshot FAILED verification", "broker", leader, "error", err)
		return nil, err
	}

	if c.Size() <= n.machine.log.Len() || c.Size() > snapshot.Index() ||
		!mayBeAccepted(c, fsm.Archived{Proof: proof}.Body(), snapshot.Archived()) {
		return nil, fmt.Errorf("its %d events do not lead to the leader's snapshot", c.Size())
	}
	return c, nil
}

// mayBeAccepted reports whether the cluster may have accepted body, the message in which an operator signed the archive
// snapshot c.
//
// The state lists only the newest fsm.MaxArchived accepted messages. If that list is full and body is older than its
// first entry, we assume that body was accepted too. A snapshot can legitimately be that old, because a broker cannot
// move on to a newer one while its SIEM export is down.
func mayBeAccepted(c *carryover.Snapshot, body statement.Archive, newest []fsm.Archived) bool {
	return slices.ContainsFunc(newest, func(a fsm.Archived) bool { return c.IsNamedBy(a.Body()) }) ||
		(len(newest) == fsm.MaxArchived && body.Created < newest[0].Body().Created)
}
