package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/audit"
	"pim-ssh/broker/fsm"
	"pim-ssh/cluster/storage"
)

// compactEvery is how often a node looks for full bundles to seal.
const compactEvery = time.Second

// compactEvents seals full bundles until the node closes. On a disk of an earlier version that is the migration.
func (n *Node) compactEvents() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		<-n.closing
		cancel()
	}()
	look := time.NewTicker(compactEvery)
	defer look.Stop()
	for mayCompact := false; ; {
		mayCompact = mayCompact || n.prepareCompaction(ctx)
		if mayCompact {
			n.compact(ctx)
		}
		select {
		case <-look.C:
		case <-ctx.Done():
			return
		}
	}
}

// prepareCompaction reports whether the disk may get a form that earlier builds cannot read. Before that it takes a
// snapshot under the new rules. An earlier build refuses it at the start; else it would miss events and mark the disk as
// damaged.
func (n *Node) prepareCompaction(ctx context.Context) bool {
	if _, end := n.SealedBundles(); end > 0 {
		return true
	}
	isDue := false
	_ = n.machine.read(func(state *fsm.State) { // a node that failed writes nothing
		isDue = state.Index() >= audit.Width && state.Rules() >= storage.CompressedRules
	})
	if !isDue {
		return false
	}
	err := await(ctx, n.raft.Snapshot())
	return err == nil || errors.Is(err, raft.ErrNothingNewToSnapshot) // then the state came from one
}

// compact takes steps until there is nothing to do, or no room.
func (n *Node) compact(ctx context.Context) {
	m := n.machine
	for m.log.NeedsCompaction() && ctx.Err() == nil && m.stopped() == nil {
		err := m.disk.Do(storage.EventsDir, func() error { return m.seams.write(PointSeal, m.log.Compact) })
		if errors.Is(err, storage.ErrDamaged) {
			m.fail(err)
		}
		if err != nil {
			return // watchRoom tells of a full disk, and any other failure has ended the node
		}
	}
}

// SealedBundles returns which bundles of the record have a sealed file: those from first to end.
func (n *Node) SealedBundles() (first, end uint64) { return n.machine.log.SealedBundles() }

// Bundle returns the first width events of a bundle in gzip's format, or the path of a sealed file with all of them.
func (n *Node) Bundle(number, width uint64) (data []byte, path string, err error) {
	return n.machine.log.Bundle(number, width)
}
