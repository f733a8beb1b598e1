//go:build slow

package verifylog

import (
	"bytes"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

// archivedOnce returns a log that is longer than one bundle, and the archive snapshot of its first bundle. The last
// report names a log head inside that bundle.
func archivedOnce(t *testing.T) (*compromisedBroker, *carryover.Snapshot) {
	o := &compromisedBroker{t, sampleLog(t)}
	early := o.at(100).LogHead
	now := o.state().Now()
	for len(o.leaves) < logtree.Width+2 {
		o.file(o.report(statement.SessionRefused, early), now)
	}
	b, err := carryover.NewBuilder(nil)
	for _, leaf := range o.leaves[:logtree.Width] {
		err = errors.Join(err, b.Add(leaf))
	}
	from, built := b.Snapshot()
	if err := errors.Join(err, built); err != nil {
		t.Fatal(err)
	}
	return o, from
}

func without(prefix string, source logtree.Source) logtree.Source {
	return func(name string) ([]byte, error) {
		if strings.HasPrefix(name, prefix) {
			return nil, fs.ErrNotExist
		}
		return source(name)
	}
}

func TestAuditLogVerifiesStartingFromArchiveSnapshot(t *testing.T) {
	o, from := archivedOnce(t)
	dropped := func(o *compromisedBroker) AuditLog {
		r := o.auditLog()
		r.From = from
		r.Source = without("tile/entries/000", r.Source)
		return r
	}
	r := dropped(o)
	r.Before = []Seen{{Signed: o.at(100)}}
	if found, err := Verify(r, nil); err != nil || found.Events != 2 || len(found.Epochs) == 0 {
		t.Errorf("%v: %d events, restores %v", err, found.Events, found.Epochs)
	}
	if _, err := VerifyLeaves(Leaves{All: leavesOf(o.leaves[logtree.Width:]), Checkpoint: r.Signed.Text, From: from,
		Before: r.Before, Pinned: r.Pinned, Now: later}); err != nil {
		t.Errorf("as a backup: %v", err)
	}

	r.Source = without("tile/0/000", r.Source)
	if _, err := Verify(r, nil); err == nil || !strings.Contains(err.Error(), "are missing") {
		t.Errorf("without the tile under an earlier checkpoint: %v", err)
	}
	r = dropped(o)
	r.Others = []logtree.Signed{o.sign(statement.LogHead{Size: 100, Root: statement.HashOf(nil)}, statement.Hash{})}
	if _, err := Verify(r, nil); !errors.Is(err, logtree.ErrForked) {
		t.Errorf("beside a fork in the archived part: %v", err)
	}

	forged := &compromisedBroker{t, slices.Clone(o.leaves)}
	forged.leaves[logtree.Width+1] = bytes.Replace(o.leaves[logtree.Width+1], []byte(`"web1"`), []byte(`"db1"`), 1)
	var fault *tiles.Fault
	if _, err := Verify(dropped(forged), nil); !errors.As(err, &fault) || fault.Index != logtree.Width+1 {
		t.Errorf("with a forged event: %v", err)
	}
}
