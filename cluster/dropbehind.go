package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"pim-ssh/broker/audit/archive/carryover"
	"pim-ssh/broker/backoff"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
)

// This file lets a follower with a full disk drop archived events. The operator's archive message normally arrives in a
// raft entry, which such a follower cannot store. It therefore downloads the message from the leader, and checks it
// against its own policy, clock and events.

// releaseWait is how long dropOnFullDisk keeps retrying. The components that read events may need time to recover from
// the full disk before they can save their data.
const releaseWait = 30 * time.Second

// leadersArchive is the leader's archive snapshot, with the operator's verified message that authorises it.
type leadersArchive struct {
	carryover *carryover.Carryover
	body      statement.Archive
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
		if err := d.dropOnFullDisk(ctx, known.carryover); err != nil {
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

	data, proof, err := d.peers.Carryover(ctx, leader)
	if err != nil {
		return err
	}
	c, err := carryover.Open(data, proof, d.Chain())
	if err == nil {
		*known = leadersArchive{c, fsm.Archived{Proof: proof}.Body()}
	}
	return err
}

// checkArchive checks an operator's archive message that has not reached this broker's log, and which the local state
// machine has therefore not checked.
func (d *dropper) checkArchive(ctx context.Context, body statement.Archive) error {
	var refusal error
	err := d.machine.readCaughtUp(func(state *fsm.State) { refusal = state.CheckRetention(body, d.now()) })
	stored := d.machine.log.Len()
	if err := cmp.Or(err, refusal, d.readers.Needs(min(body.Size, stored))); err != nil || body.Size > stored {
		return err
	}
	own, err := d.buildCarryover(ctx, body.Size)
	if err == nil && !own.IsNamedBy(body) {
		err = fmt.Errorf("the archive that %s signed does not match this broker's first %d events", body.Person, body.Size)
	}
	return err
}

// readCaughtUp calls fn with a state that includes every event on disk, replaying events on a copy if necessary.
// m.state can be far behind after a restart on a full disk, because raft applies nothing until it can store a new
// entry.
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

// dropOnFullDisk releases the spare disk space and replaces the archived events with c. It takes no raft snapshot,
// because the state machine may be waiting for space. dropDue takes one later.
func (d *dropper) dropOnFullDisk(ctx context.Context, c *carryover.Carryover) error {
	d.machine.full.isFreeing.Store(true)
	defer d.machine.full.isFreeing.Store(false)
	// The readers can save their data only if this broker has all of the archived events. Otherwise they copy the data
	// from other brokers, as they do on a new broker.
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
