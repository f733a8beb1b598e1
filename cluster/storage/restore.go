package storage

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// restoreKey is the raft.db key for the operator's signed restore message. It is set only if this data directory was
// restored from a backup.
var restoreKey = []byte("pim-restore")

// A restored raft log begins after a snapshot with this index and term, which are the same on every broker.
const (
	restoredIndex = 1
	restoredTerm  = 1
	restoreBatch  = logtree.Width // events written at once
)

// Restored is the input to Restore.
type Restored struct {
	Proof  statement.Proof          // the operator's signed message that authorises the restore
	From   *carryover.Snapshot      // the archive snapshot; nil if Events starts at index 0
	Events iter.Seq2[[]byte, error] // the events after From
	Finish func() error             // optional last step; the restore fails if Finish does
}

// Restore creates one broker's data directory from a backup of the audit log and the operator's signed restore message.
// It contacts no other broker.
//
// The brokers in the restored policy become the voters, and each must be restored from the same backup and message.
// Their first leader commits the message as its first command, which begins a new epoch.
//
// Restore returns ErrUsed if the directory has any broker data, and removes what it wrote if it fails. The caller must
// have verified the backup. Restore checks only the number of events, and that the state machine would accept the
// message.
func Restore(config Options, r Restored) error {
	if err := checkUnused(config.Dir); err != nil {
		return err
	}
	if err := formatRestored(config, r); err != nil {
		for _, name := range []string{idFile, RaftFile, EventsFile, EventsDir, SnapshotsDir} {
			err = errors.Join(err, os.RemoveAll(filepath.Join(config.Dir, name)))
		}
		return fmt.Errorf("%s: %w", config.Dir, err)
	}
	return nil
}

// formatRestored fills a broker's data directory from a backup. It writes the disk ID file last, to mark the directory
// as complete.
func formatRestored(config Options, r Restored) error {
	mark := newID()
	log, err := OpenEvents(config.Dir)
	if err != nil {
		return err
	}
	state, err := writeEvents(log, r.From, r.Events)
	if err == nil {
		err = log.setDiskID(mark)
	}
	if err := errors.Join(err, log.Close()); err != nil {
		return err
	}

	if state.Index() == 0 {
		return errors.New("the restore file has no events")
	}
	begin, err := Founding{Chain: state.Chain()}.restoredBy(r.Proof)
	if err != nil {
		return err
	}
	if _, listed := begin.Chain.Current().Brokers[config.Name]; !listed {
		return fmt.Errorf("broker %s is not in the restored policy", config.Name)
	}
	if err := dryRunRestore(state, r.Proof, config.Now()); err != nil {
		return err
	}

	if err := formatRaft(config, mark, begin, begin.voters(), state); err != nil {
		return err
	}
	if r.Finish != nil {
		if err := r.Finish(); err != nil {
			return err
		}
	}
	return writeID(config.Dir, mark)
}

// writeEvents stores the archive snapshot, if any, and the events after it. It returns the resulting state.
func writeEvents(log *EventLog, from *carryover.Snapshot, events iter.Seq2[[]byte, error]) (*fsm.State, error) {
	state, err := from.State()
	if err == nil {
		err = log.Drop(from)
	}
	if err != nil {
		return nil, err
	}

	var batch [][]byte
	flush := func() error {
		err := log.Append(log.Len(), batch)
		batch = batch[:0:0]
		for err == nil && log.Len() >= logtree.Width && log.NeedsCompaction() {
			err = log.Compact() // Compress as we go. Otherwise the whole audit log would have to fit on the disk uncompressed.
		}
		return err
	}

	for leaf, err := range events {
		if err != nil {
			return nil, err
		}
		event, err := event.Decode(leaf)
		if err != nil || event.Head().Index != state.Index() {
			return nil, errors.Join(err, fmt.Errorf("event %d in the restore file is missing or invalid", state.Index()))
		}
		fsm.Evolve(state, event)

		batch = append(batch, leaf)
		if len(batch) < restoreBatch {
			continue
		}
		if err := flush(); err != nil {
			return nil, err
		}
	}
	return state, flush()
}

// dryRunRestore checks that the state machine would accept the restore message. A bad message then makes Restore fail,
// instead of being refused only after the data directory has been created.
func dryRunRestore(state *fsm.State, proof statement.Proof, now statement.Time) error {
	command, err := fsm.CommandFor(proof, now)
	if err != nil {
		return err
	}
	if command.Kind != fsm.BeginEpoch {
		return fmt.Errorf("expected a restore, but got a %s command", command.Kind)
	}
	_, err = fsm.Decide(state, command.WithRulesOf(state))
	return err
}

// writeRestored saves the restored state as a raft snapshot, and the operator's signed restore message in raft.db.
// Raft's log stays empty.
func writeRestored(store raft.StableStore, kept raft.SnapshotStore, voters raft.Configuration, state *fsm.State,
	proof *statement.Proof) error {
	sink, err := kept.Create(raft.SnapshotVersionMax, restoredIndex, restoredTerm, voters, restoredIndex, noTransport())
	if err != nil {
		return fmt.Errorf("raft: %w", err)
	}
	if err := state.Freeze().Encode(sink); err != nil {
		return errors.Join(fmt.Errorf("raft: %w", err), sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return fmt.Errorf("raft: %w", err)
	}

	restore, err := json.Marshal(proof, json.Deterministic(true))
	if err != nil {
		return err
	}
	return errors.Join(CheckedValues{store}.SetUint64([]byte(termKey), restoredTerm), store.Set(restoreKey, restore))
}

// restoredBy verifies a signed restore message, and returns a copy of f for the restored cluster. The message gives the
// epoch number, and its hash becomes the cluster's ID (f.Origin).
func (f Founding) restoredBy(proof statement.Proof) (Founding, error) {
	body, err := broker.CheckRestore(f.Chain, proof)
	if err != nil {
		return f, err
	}
	f.Restore = &proof
	f.Epoch = body.Epoch
	f.Origin = proof.Hash()
	return f, nil
}

// readRestore returns f updated with the stored restore message, if this disk was created by a restore.
func (f Founding) readRestore(store *raftboltdb.BoltStore) (Founding, error) {
	data, err := store.Get(restoreKey)
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return f, nil
	}
	if err != nil {
		return f, err
	}
	proof, err := statement.ParseProof(data)
	if err != nil {
		return f, fmt.Errorf("cannot read the signed restore message: %w", err)
	}
	return f.restoredBy(proof)
}
