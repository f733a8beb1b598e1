package cluster

import (
	"os"
	"path/filepath"
	"slices"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// verifiedState speeds up incremental backups. Verifying the audit log means replaying its events through the brokers'
// state machine. verifiedState saves a snapshot of the resulting state, so that the next backup has to replay only
// newer events.
//
// The snapshot is stored on this computer, and is trusted just like the policy that is saved next to it. It is never
// written into a backup.
type verifiedState struct {
	env *cli.Env
	of  string // the directory of backups

	builder *carryover.Builder
	began   uint64   // how many events the snapshot covered at the start of this run
	pending [][]byte // events since the last point at which a snapshot can be taken
}

// maxPending limits the length of verifiedState.pending. Snapshots are possible only after certain events (see
// verifiedState.add), so events are buffered until the next such point. If the buffer fills up first, the snapshot
// stops advancing for the rest of this run.
const maxPending = 64 * logtree.Width

func (v *verifiedState) path() (string, error) {
	state, err := v.env.StateDir()
	if err != nil {
		return "", err
	}
	dir, err := filepath.Abs(v.of)
	return filepath.Join(state, "backups", statement.HashOf([]byte(dir)).String()), err
}

// load returns the snapshot that the previous backup saved. index is the number of events that are already backed up.
//
// It returns nil if verification cannot resume from the snapshot: if the snapshot does not match r's audit log, if it
// goes beyond index, or if the broker has deleted events that come after it.
func (v *verifiedState) load(r brokerAuditLog, index uint64) *carryover.Snapshot {
	path, err := v.path()
	if err != nil || index == 0 {
		return nil
	}

	data, err := os.ReadFile(path)
	end := len(data) - len(statement.Hash{})
	if err != nil || end < 0 || statement.HashOf(data[:end]) != statement.Hash(data[end:]) {
		return nil
	}

	saved, err := carryover.Parse(data[:end])
	if err != nil || saved.Size() < r.First() || saved.Size() > index ||
		logtree.Extends(r.Source, saved.Edge().LogHead, r.Signed.LogHead) != nil {
		return nil
	}
	return saved
}

// begin prepares to receive the events that follow the given snapshot.
func (v *verifiedState) begin(from *carryover.Snapshot) (err error) {
	v.began = from.Size()
	v.builder, err = carryover.NewBuilder(from)
	return err
}

// add buffers the next event, and advances the snapshot if one can be taken after that event. Two conditions must hold.
// The event must be the last that its state machine command produced, and the number of events so far must be a
// multiple of logtree.Width.
func (v *verifiedState) add(e verifylog.Event, leaf []byte) error {
	if len(v.pending) == maxPending {
		return nil
	}
	v.pending = append(v.pending, leaf)
	if !e.Last || (e.Index+1)%logtree.Width != 0 {
		return nil
	}

	for _, leaf := range v.pending {
		if err := v.builder.Add(leaf); err != nil {
			return err
		}
	}
	v.pending = nil
	return nil
}

// save writes the snapshot to a file. It appends a hash, so that load can detect a damaged file. Call it only after the
// whole audit log has been verified.
func (v *verifiedState) save() error {
	path, err := v.path()
	if err != nil || v.builder.Size() == v.began {
		return err
	}
	state, err := v.builder.Snapshot()
	if err != nil {
		return err
	}
	hash := statement.HashOf(state.Bytes())
	return cli.WriteFile(path, slices.Concat(state.Bytes(), hash[:]), 0o600)
}
