package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/cluster/storage"
)

// compactEvery is how often a node looks for full bundles of events to compress into sealed files.
const compactEvery = time.Second

// compactEvents runs until the node closes. Whenever events.db holds a full bundle of 256 events, it moves them into a
// compressed, read-only ("sealed") file. This also converts the data of an older release, which kept all events in
// events.db.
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

// prepareCompaction reports whether this broker may start to store events in compressed files. It first takes a raft
// snapshot with the new rules version, so that an interrupted migration continues even without a majority.
func (n *Node) prepareCompaction(ctx context.Context) bool {
	if _, end := n.SealedBundles(); end > 0 {
		return true
	}

	isDue := false
	_ = n.machine.read(func(state *fsm.State) { // if the node has failed, isDue stays false
		isDue = state.Index() >= logtree.Width && state.Rules() >= feature.Compression
	})
	if !isDue {
		return false
	}

	err := await(ctx, n.raft.Snapshot())
	// ErrNothingNewToSnapshot means that the state is already in a snapshot.
	return err == nil || errors.Is(err, raft.ErrNothingNewToSnapshot)
}

// compact runs compaction steps until none is left or one fails.
func (n *Node) compact(ctx context.Context) {
	m := n.machine
	for m.log.NeedsCompaction() && ctx.Err() == nil && m.stopped() == nil {
		err := m.disk.Do(storage.EventsDir, func() error { return m.seams.write(PointSeal, m.log.Compact) })
		if errors.Is(err, storage.ErrDamaged) {
			m.fail(err)
		}
		if err != nil {
			// There is no need to log the error. A full disk is reported by watchDiskSpace, and any other failure has
			// already stopped the node.
			return
		}
	}
}

// SealedBundles returns which bundles (groups of 256 events) are stored in compressed, read-only files, as the range of
// bundle numbers [first, end).
func (n *Node) SealedBundles() (first, end uint64) { return n.machine.log.SealedBundles() }

// Bundle reads one bundle, a group of 256 events. If the bundle has its own compressed file, only that file's path is
// returned. Otherwise data holds the bundle's first "width" events in gzip format.
func (n *Node) Bundle(number, width uint64) (data []byte, path string, err error) {
	return n.machine.log.Bundle(number, width)
}
