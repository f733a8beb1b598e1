package clustertest

import (
	"context"
	"fmt"
	"io"
	"slices"
	"testing/fstest"
	"time"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/clustertest/network"
	"pim-ssh/cluster/storage"
)

// restore simulates the loss of all disks, and restores the brokers from a current or older backup. This begins a new
// epoch.
func (r *Run) restore() error {
	kept := r.backup(newDice(r.Seed, streamEnd, 3))
	for _, name := range r.cluster.Names {
		r.cluster.brokers[name].Kill(false)
	}
	time.Sleep(3 * time.Second)

	proof, err := r.restoreStatement(kept)
	if err != nil {
		return err
	}

	r.note("all disks are lost; a copy of %d events of %d is restored", len(kept), len(r.final[0].leaves))
	r.beginEpoch(kept)
	from, err := r.archiveSnapshotOfBackup(newDice(r.Seed, streamEnd, 4))
	if err != nil {
		return err
	}

	r.cluster.invariants.reset()
	// Wait, because a message signed in the same second as the restore would be treated as predating it.
	time.Sleep(3 * time.Second)
	for _, name := range r.cluster.Names { // restore the spare broker too, because the restored policy lists every broker
		b := r.cluster.brokers[name]
		dir := r.cluster.newDir(name)
		config := storage.Options{Name: name, Dir: dir, Now: b.now, Log: io.Discard}
		if err := storage.Restore(config, storage.Restored{Proof: proof, From: from, Events: func(yield func([]byte, error) bool) {
			for _, leaf := range kept[from.Size():] {
				if !yield(leaf, nil) {
					return
				}
			}
		}}); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}

		b.mu.Lock()
		b.dir = dir
		b.joined = ""
		b.idleNow = false
		b.diskLost = false
		b.death = nil
		b.mu.Unlock()
		if err := b.Start(); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return r.waitForAnswers()
}

// archiveSnapshotOfBackup chooses where the backup begins. It returns a random archive snapshot that the operator signed in
// the restored audit log, or nil if the backup begins with the very first event. It also fills the new r.archive with
// the restored events.
func (r *Run) archiveSnapshotOfBackup(d *dice) (*carryover.Snapshot, error) {
	if r.options.Keep <= 0 {
		return nil, nil
	}
	err := r.archive.add(r.restoredFrom)
	closings := r.archive.closingsIn(r.restoredFrom)
	if err != nil || len(closings) == 0 || d.IntN(5) == 0 {
		return nil, err
	}
	from := closings[d.IntN(len(closings))].period
	r.note("the copy begins with the carryover of %d events", from.Size())
	r.cluster.count(reachedRestore)
	return from, nil
}

// waitForAnswers waits until every member answers a linearizable read.
func (r *Run) waitForAnswers() error {
	ctx, cancel := context.WithTimeout(context.Background(), settleTimeout)
	defer cancel()
	for _, name := range r.cluster.Members() {
		for {
			if l := r.cluster.brokers[name].process(); l != nil && r.readState(ctx, l) {
				break
			}
			if network.Sleep(ctx, 100*time.Millisecond) != nil {
				return fmt.Errorf("%s does not answer within %s", name, settleTimeout)
			}
		}
	}
	return nil
}

// backup chooses the events to restore: either the whole audit log, or a prefix that simulates an older backup. A
// prefix always includes the policy revision that lists all brokers.
func (r *Run) backup(d *dice) [][]byte {
	leaves := r.final[0].leaves
	whole := d.IntN(2) == 0
	draw := d.Uint64()
	var sizes []uint64
	for _, l := range r.history.reads {
		if l.index > uint64(len(rules[0].Hosts))+2 && l.index < uint64(len(leaves)) {
			sizes = append(sizes, l.index)
		}
	}

	if whole || len(sizes) == 0 {
		return leaves
	}
	slices.Sort(sizes)
	return leaves[:sizes[draw%uint64(len(sizes))]]
}

// restoreStatement returns the operator's signed message that authorises a restore from the given events.
func (r *Run) restoreStatement(kept [][]byte) (statement.Proof, error) {
	head, _, err := tiles.Grow(statement.LogHead{}, tiles.FromFS(fstest.MapFS{}), kept)
	if err != nil {
		return statement.Proof{}, err
	}
	body := statement.Restore{Head: r.deployment().Head(statement.KindRestore, operator), Epoch: 1, Size: head.Size,
		Root: head.Root, Why: "all disks burnt"}
	body.Created = r.cluster.Now()
	body.NotAfter = body.Created + 3600
	if len(kept) < len(r.final[0].leaves) {
		body.Despite = "the newest copy burnt too"
	}
	return r.deployment().Sign(body, operator), nil
}
