package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// This file lets a follower whose disk is full free space by deleting archived events. For that, the follower needs the
// operator's signed message that declares them archived. The message normally arrives in a raft entry, but there is no
// space to store one. So the follower downloads the message from the leader, and checks it against its own policy,
// clock and events.

// releaseWait is how long dropOnFullDisk keeps retrying. Before events are deleted, other components must save the data
// that they derived from them (Readers.Release), and they may need time to recover from the full disk.
const releaseWait = 30 * time.Second

// leadersArchive holds an archive snapshot that was downloaded from the leader, and the already verified message in
// which an operator signed it.
type leadersArchive struct {
	snapshot *carryover.Snapshot
	body     statement.Archive
}

// freeFullDisk makes one attempt to drop archived events each time a failed write asks for space, until ctx ends.
func (d *dropper) freeFullDisk(ctx context.Context) {
	var known leadersArchive // The leader's archive snapshot is a large download, so keep it between failed attempts.
	for {
		select {
		case attempted := <-d.machine.full.requests:
			if err := d.dropLikeLeader(ctx, &known); err != nil && ctx.Err() == nil && d.admission.MayLog("full", d.name) {
				d.log.Error("the disk is full, and archived events cannot be dropped", "error", err)
			}
			close(attempted)
			backoff.Sleep(ctx, dropEvery)
		case <-ctx.Done():
			return
		}
	}
}

// dropLikeLeader drops the events that the leader has dropped, if there are any.
func (d *dropper) dropLikeLeader(ctx context.Context, known *leadersArchive) error {
	leader := d.Leader()
	if leader == "" || leader == d.name || d.peers == nil {
		return nil
	}
	if err := d.fetchNewerArchive(ctx, leader, known); err != nil {
		return fmt.Errorf("cannot use the archive snapshot of %s: %w", leader, err)
	}

	if known.body.Size > d.First() {
		if err := d.checkArchive(ctx, known.body); err != nil {
			return err
		}
		if err := d.dropOnFullDisk(ctx, known.snapshot); err != nil {
			return err
		}
	}
	*known = leadersArchive{}
	return nil
}

func (d *dropper) fetchNewerArchive(ctx context.Context, leader statement.BrokerName, known *leadersArchive) error {
	short, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	if _, err := d.peers.Sum(short, leader, max(d.First(), known.body.Size)); !errors.Is(err, carryover.ErrArchived) {
		return err
	}

	// Learn the leader's policy revisions first, because the operator may have signed under a newer revision than ours.
	if _, err := d.askStatus(ctx, leader); err != nil {
		return err
	}

	data, proof, err := d.peers.ArchiveSnapshot(ctx, leader)
	if err != nil {
		return err
	}
	c, err := carryover.Open(data, proof, d.Chain())
	if err == nil {
		*known = leadersArchive{c, fsm.Archived{Proof: proof}.Body()}
	}
	return err
}

// checkArchive checks that an operator's message really allows this broker to delete events. The message was downloaded
// from the leader rather than received through raft, so the local state machine has not checked it.
func (d *dropper) checkArchive(ctx context.Context, body statement.Archive) error {
	var refusal error
	err := d.machine.readCaughtUp(func(state *fsm.State) { refusal = state.CheckRetention(body, d.now()) })
	stored := d.machine.log.Len()
	if err := cmp.Or(err, refusal, d.readers.Needs(min(body.Size, stored))); err != nil || body.Size > stored {
		return err
	}
	own, err := d.buildArchiveSnapshot(ctx, body.Size)
	if err == nil && !own.IsNamedBy(body) {
		err = fmt.Errorf("the archive that %s signed does not match this broker's first %d events", body.Person, body.Size)
	}
	return err
}

// readCaughtUp calls fn with a state that includes every event on disk. If m.state is behind, the missing events are
// replayed on a copy.
//
// That is needed after a restart on a full disk. Raft does not reapply its log until it has stored a new entry, which
// it cannot do without space.
func (m *machine) readCaughtUp(fn func(*fsm.State)) error {
	stored := m.log.Len()
	isBehind := false
	if err := m.read(func(state *fsm.State) {
		isBehind = state.Index() < stored
		if !isBehind {
			fn(state)
		}
	}); err != nil || !isBehind {
		return err
	}

	state, err := m.copyState()
	if err == nil && state.Index() < m.log.First() {
		state, err = m.skipArchived(state.Index(), nil)
	}
	for err == nil && state.Index() < stored {
		err = m.catchUpSome(state, stored)
	}
	if err == nil {
		fn(state)
	}
	return err
}

// dropOnFullDisk frees the disk space that was reserved for this purpose, stores the archive snapshot c, and deletes
// the events that c covers. It skips the usual raft snapshot, because the state machine may be blocked waiting for
// space. dropDue takes that snapshot later.
func (d *dropper) dropOnFullDisk(ctx context.Context, c *carryover.Snapshot) error {
	d.machine.full.isFreeing.Store(true)
	defer d.machine.full.isFreeing.Store(false)
	// Call Readers.Release only if this broker has all of the archived events, because the readers compute their data
	// from them. Otherwise the readers will copy that data from other brokers, as they do on a new broker.
	hasAll := c.Size() < d.machine.log.Len()
	if err := d.freeSpare(); err != nil {
		return err
	}
	for end := time.Now().Add(releaseWait); ; {
		err := d.replaceEvents(ctx, c, hasAll)
		if err == nil || time.Now().After(end) || !backoff.Sleep(ctx, dropEvery) {
			return err
		}
	}
}
