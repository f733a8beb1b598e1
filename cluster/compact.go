package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/audit"
	"pim-ssh/broker/feature"
	"pim-ssh/broker/fsm"
	"pim-ssh/cluster/storage"
)

// compactEvery is how often a node looks for full bundles of events to compress into sealed files.
const compactEvery = time.Second

// compactEvents seals full bundles of events into compressed files until the node closes. This also migrates the data
// of an earlier version.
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

// prepareCompaction reports whether this broker may start to store events in compressed files. Older releases cannot
// read those files, so after a downgrade they would find events missing and mark the disk as damaged. To prevent that,
// it first takes a raft snapshot with the new rules version, which makes an older release refuse to start.
func (n *Node) prepareCompaction(ctx context.Context) bool {
	if _, end := n.SealedBundles(); end > 0 {
		return true
	}

	isDue := false
	_ = n.machine.read(func(state *fsm.State) { // if the node has failed, isDue stays false
		isDue = state.Index() >= audit.Width && state.Rules() >= feature.Compression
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
			return // watchRoom reports a full disk, and any other failure has stopped the node
		}
	}
}

// SealedBundles returns the range [first, end) of the audit log's bundles that are stored in sealed files.
func (n *Node) SealedBundles() (first, end uint64) { return n.machine.log.SealedBundles() }

// Bundle returns the first width events of a bundle in gzip's format, or the path of a sealed file with all of them.
func (n *Node) Bundle(number, width uint64) (data []byte, path string, err error) {
	return n.machine.log.Bundle(number, width)
}
