package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
)

const (
	dropEvery = time.Second      // how often to check for newly archived events
	dropRetry = 10 * time.Second // the longest pause after a failure
)

// These constants estimate how much disk space to keep in reserve for deleting archived events. Deleting needs space,
// because a raft snapshot and the archive snapshot must be written first. The estimate also allows for refilling the
// space that is preallocated in the database files.
const (
	spareBase = 16 << 20
	spareEach = 24 << 10 // additional bytes for each host and each request in the state
)

// Readers represents the components of a broker that read its events, such as SIEM exports. An archived event is not
// deleted until they have all finished with it.
type Readers interface {
	// Needs returns nil if every reader has finished with the first size events. Otherwise the error says which reader
	// is waiting, and for what.
	Needs(size uint64) error
	// Release is called before the events with indexes below size are deleted. The readers must save to disk everything
	// that they have computed from those events.
	Release(ctx context.Context, size uint64) error
	// Bytes estimates how many bytes Release will write to disk.
	Bytes() int64
}

// dropper holds the state of DropArchived.
type dropper struct {
	*Node
	readers Readers
	// If an operator's archive message does not match our events, the error is kept here under the message's event
	// index.
	untrue map[uint64]error
	built  *carryover.Snapshot // archive snapshot from a failed attempt, kept for the retry

	// The fields below are shared with the freeFullDisk goroutine.
	spare     atomic.Int64  // bytes of disk space reserved for the writes that precede deleting archived events
	replacing chan struct{} // a semaphore that replaceEvents holds
}

// DropArchived deletes events from this broker once an operator has declared them archived. It first rebuilds the
// archive snapshot from its own events, and deletes nothing unless the result matches what the operator signed. It runs
// until ctx ends, which must happen before the node is closed.
func (n *Node) DropArchived(ctx context.Context, readers Readers) {
	d := &dropper{Node: n, readers: readers, untrue: map[uint64]error{}, replacing: make(chan struct{}, 1)}
	var freeing sync.WaitGroup
	defer freeing.Wait()
	freeing.Go(func() { d.freeFullDisk(ctx) })

	pauses := backoff.Pauses{First: dropEvery, Max: dropRetry}
	for backoff.Sleep(ctx, pauses.Next()) {
		err := d.dropDue(ctx)
		if err == nil {
			pauses.Reset()
		}
		if ctx.Err() == nil {
			d.note(err)
		}
	}
}

// WhyNotDropped returns why this broker still holds archived events. It returns "" if there are none, or if they are
// about to be dropped.
func (n *Node) WhyNotDropped() string {
	why, _ := n.notDropped.Load().(string)
	return why
}

func (d *dropper) note(err error) {
	why := ""
	if err != nil {
		why = err.Error()
	}
	if d.WhyNotDropped() != why && why != "" {
		d.log.Error("cannot drop archived events", "error", err)
	}
	d.notDropped.Store(why)
}

// dropDue drops as many archived events as it can. The error says why some archived events remain.
func (d *dropper) dropDue(ctx context.Context) (left error) {
	var due []fsm.Archived
	var spare int64
	if err := d.ReadStale(func(state *fsm.State) {
		due = state.Archived()
		spare = spareFor(state)
	}); err != nil {
		return err
	}

	first := d.First()
	// Our raft snapshot must contain the operator's message that declares events archived, because a broker that
	// receives it needs the message to verify our archive snapshot. So take a new raft snapshot if ours is older than
	// the message. That can happen if we downloaded the archive snapshot from another broker, and got the later events
	// through the raft log.
	needsSnapshot := first > 0 && len(due) > 0 && d.machine.snapshotted.Load() <= due[len(due)-1].Index

	due = slices.DeleteFunc(due, func(a fsm.Archived) bool { return a.Body().Size <= first })
	slices.SortStableFunc(due, func(a, b fsm.Archived) int { return cmp.Compare(a.Body().Size, b.Body().Size) })
	for _, a := range slices.Backward(due) {
		hindrance := d.untrue[a.Index]
		if hindrance == nil {
			hindrance = d.readers.Needs(a.Body().Size)
		}
		if hindrance == nil {
			return errors.Join(left, d.drop(ctx, a))
		}
		if left == nil {
			left = hindrance
		}
	}

	d.built = nil
	d.setAside(spare)
	if needsSnapshot {
		left = errors.Join(left, d.snapshotBehind(ctx, first))
	}
	return left
}

// spareFor returns the disk space needed to drop archived events, or 0 if the policy has no archive.
func spareFor(state *fsm.State) int64 {
	if state.Index() == 0 || state.Chain().Current().Archive == nil {
		return 0
	}
	return int64(spareBase+spareEach*state.Size()) + 4*state.Chain().Size()
}

// setAside reserves disk space so that archived events can be dropped even when the disk is full.
func (d *dropper) setAside(bytes int64) {
	if bytes > 0 {
		bytes += d.readers.Bytes()
	} else if d.spare.Load() > 0 && storage.FreeSpare(d.machine.disk.Dir) == nil {
		d.spare.Store(0)
	}
	if bytes <= d.spare.Load() || d.machine.full.isFreeing.Load() {
		return
	}
	bytes += bytes / 8
	if storage.SetAside(d.machine.disk.Dir, bytes, d.seams.Events) {
		d.spare.Store(bytes)
	}
}

func (d *dropper) drop(ctx context.Context, a fsm.Archived) (err error) {
	body := a.Body()
	if d.built.Size() != body.Size {
		if d.built, err = d.buildArchiveSnapshot(ctx, body.Size); err != nil {
			return fmt.Errorf("cannot build the archive snapshot of %d events: %w", body.Size, err)
		}
	}
	if !d.built.IsNamedBy(body) {
		d.untrue[a.Index] = fmt.Errorf("the archive that %s signed in event %d does not match this broker's first %d "+
			"events; run pim-ssh audit verify, then archive again", body.Person, a.Index, body.Size)
		return d.untrue[a.Index]
	}

	if err := d.freeSpare(); err != nil {
		return err
	}
	if err := d.snapshotBehind(ctx, body.Size); err != nil {
		return err
	}
	if err := d.replaceEvents(ctx, d.built, true); err != nil {
		return err
	}
	d.built = nil
	return nil
}

func (d *dropper) freeSpare() error {
	d.spare.Store(0)
	return storage.FreeSpare(d.machine.disk.Dir)
}

// replaceEvents stores archive snapshot c and deletes the events that it covers. If release is true, it first calls
// Readers.Release, so that the readers can save what they need from those events.
func (d *dropper) replaceEvents(ctx context.Context, c *carryover.Snapshot, release bool) error {
	d.replacing <- struct{}{}
	defer func() { <-d.replacing }()
	if c.Size() <= d.First() {
		return nil
	}
	if release {
		if err := d.readers.Release(ctx, c.Size()); err != nil {
			return err
		}
	}
	if err := d.machine.drop(c); err != nil {
		return fmt.Errorf("cannot store the archive snapshot: %w", err)
	}
	d.log.Info("dropped archived events", "before", c.Size())
	return nil
}

// snapshotBehind takes a raft snapshot in preparation for deleting the events with indexes below size.
//
// The raft snapshot then contains the operator's message that declares those events archived. A broker that catches up
// from it needs this message to verify the archive snapshot. The raft log is also cut down to at most one entry per
// remaining event, so that a new broker is not sent the commands that produced the archived events.
func (n *Node) snapshotBehind(ctx context.Context, size uint64) error {
	usual := n.raft.ReloadableConfig()
	short := usual
	short.TrailingLogs = min(usual.TrailingLogs, n.machine.log.Len()-size)
	if err := n.raft.ReloadConfig(short); err != nil {
		return err
	}
	err := await(ctx, n.raft.Snapshot())
	if errors.Is(err, raft.ErrNothingNewToSnapshot) { // the state is already in a snapshot
		err = nil
	} else if err != nil {
		err = fmt.Errorf("cannot create a snapshot: %w", err)
	}
	return errors.Join(err, n.raft.ReloadConfig(usual))
}

// buildArchiveSnapshot builds the archive snapshot that covers the given number of events. It starts from this broker's
// previous archive snapshot, and adds the later events from the local log.
func (n *Node) buildArchiveSnapshot(ctx context.Context, size uint64) (*carryover.Snapshot, error) {
	from, err := n.ArchiveSnapshot()
	if err != nil {
		return nil, err
	}

	builder, err := carryover.NewBuilder(from)
	for err == nil && builder.Size() < size {
		var leaves [][]byte
		leaves, _, err = n.Events(builder.Size(), statement.ArchiveStep)
		if err == nil && len(leaves) < statement.ArchiveStep {
			err = fmt.Errorf("this broker has no event %d", builder.Size()+uint64(len(leaves)))
		}
		for i := 0; i < len(leaves) && err == nil; i++ {
			err = builder.Add(leaves[i])
		}
		err = errors.Join(err, ctx.Err())
	}
	if err != nil {
		return nil, err
	}
	return builder.Snapshot()
}

// drop stores archive snapshot c and deletes the events that it covers.
func (m *machine) drop(c *carryover.Snapshot) error {
	err := m.disk.Do(storage.EventsDir, func() error {
		return m.seams.write(PointDrop, func() error { return m.log.Drop(c) })
	})
	if errors.Is(err, storage.ErrDamaged) {
		m.fail(err)
	}
	return err
}
