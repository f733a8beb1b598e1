package cluster

import (
	"os"
	"path/filepath"
	"slices"

	"pim-ssh/broker/audit"
	"pim-ssh/broker/audit/archive/carryover"
	"pim-ssh/broker/audit/verifylog"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// verifiedState is a carryover that this account made from events that it verified, so that the next backup replays
// only the later ones. It lies beside the pinned policy and is trusted as that is; it is never written into a backup.
type verifiedState struct {
	env *cli.Env
	of  string // the directory of backups

	builder *carryover.Builder
	began   uint64   // the builder's size
	pending [][]byte // since the last place where a carryover can stand
}

// maxPending bounds the events that wait for such a place. Past it the state stays where it is.
const maxPending = 64 * audit.Width

func (v *verifiedState) path() (string, error) {
	state, err := v.env.StateDir()
	if err != nil {
		return "", err
	}
	dir, err := filepath.Abs(v.of)
	return filepath.Join(state, "backups", statement.HashOf([]byte(dir)).String()), err
}

// load returns the saved state if the record goes on from it, still has the events behind it, and these include all
// from an index on. Otherwise it returns nil.
func (v *verifiedState) load(r brokerRecord, index uint64) *carryover.Carryover {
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
		audit.Extends(r.Source, saved.Edge().LogHead, r.Signed.LogHead) != nil {
		return nil
	}
	return saved
}

// begin prepares for the events behind a carryover.
func (v *verifiedState) begin(from *carryover.Carryover) (err error) {
	v.began = from.Size()
	v.builder, err = carryover.NewBuilder(from)
	return err
}

// add takes the next event.
func (v *verifiedState) add(e verifylog.Event, leaf []byte) error {
	if len(v.pending) == maxPending {
		return nil
	}
	v.pending = append(v.pending, leaf)
	if !e.Last || (e.Index+1)%audit.Width != 0 {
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

// save stores the state with its hash. The caller has found the whole record sound.
func (v *verifiedState) save() error {
	path, err := v.path()
	if err != nil || v.builder.Size() == v.began {
		return err
	}
	state, err := v.builder.Carryover()
	if err != nil {
		return err
	}
	hash := statement.HashOf(state.Bytes())
	return cli.WriteFile(path, slices.Concat(state.Bytes(), hash[:]), 0o600)
}
