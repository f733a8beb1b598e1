package verifylog

import (
	"errors"
	"iter"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// backup returns a backup of the leaves, signed by b1.
func (o *compromisedBroker) backup() Leaves {
	o.t.Helper()
	r := o.auditLog()
	return Leaves{All: leavesOf(o.leaves), Checkpoint: r.Signed.Text, Pinned: r.Pinned, Now: later}
}

func leavesOf(leaves [][]byte) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		for _, leaf := range leaves {
			if !yield(leaf, nil) {
				return
			}
		}
	}
}

func TestIntactBackupVerifiesWithSameResultAsLiveAuditLog(t *testing.T) {
	o := &compromisedBroker{t, sampleLog(t)}
	whole, err := VerifyLeaves(o.backup())
	if err != nil {
		t.Fatal(err)
	}
	online, err := Verify(o.auditLog(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if whole.Counts != online.Counts || whole.Signed.Size != uint64(len(o.leaves)) ||
		whole.State.Digest() != o.state().Digest() || whole.Last != whole.State.Now() {
		t.Errorf("%+v of %+v", whole.Counts, online.Counts)
	}
	if head, ok := whole.Tree.Head(whole.Signed.Size); !ok || head != whole.Signed.LogHead {
		t.Errorf("the tree's head is %v", head)
	}
}

// TestAlteredBackupIsRefused alters backups as somebody could who stores them: they can encrypt another file to the
// same key.
func TestAlteredBackupIsRefused(t *testing.T) {
	whole := func() *compromisedBroker { return &compromisedBroker{t, sampleLog(t)} }
	grant := whole().first("GrantOpened")
	for does, try := range map[string]struct {
		edit func() Leaves
		says string
	}{
		"its last event is gone": {func() Leaves {
			b := whole().backup()
			b.All = leavesOf(sampleLog(t)[:len(sampleLog(t))-1])
			return b
		}, "does not match these events"},
		"it was cut and signed again by nobody": {func() Leaves {
			o := whole()
			cut := &compromisedBroker{t, o.leaves[:grant]}
			b := cut.backup()
			b.Checkpoint = []byte(strings.Replace(string(b.Checkpoint), "— ", "— x", 1))
			return b
		}, "not signed by any broker's log key"},
		"one event was altered": {func() Leaves {
			o := whole()
			b := o.backup()
			o.edit(grant, `"person":"`, `"person":"x`)
			b.All = leavesOf(o.leaves)
			return b
		}, "forged"},
		"it is another deployment's": {func() Leaves {
			b := whole().backup()
			b.Pinned = foreignChain(t)
			return b
		}, "another deployment"},
		"it holds nothing": {func() Leaves {
			b := whole().backup()
			b.All = leavesOf(nil)
			return b
		}, "belongs to another deployment"},
		"it contradicts what was seen before": {func() Leaves {
			o := whole()
			b := o.backup()
			b.Before = []Seen{{Signed: o.sign(statement.LogHead{Size: 5, Root: statement.HashOf([]byte("another"))},
				statement.Hash{})}}
			return b
		}, "forked or rewritten"},
	} {
		found, err := VerifyLeaves(try.edit())
		var wrong *tiles.Fault
		if !errors.As(err, &wrong) || !strings.Contains(err.Error(), try.says) {
			t.Errorf("%s: %d events and %v, want %q", does, found.Events, err, try.says)
		}
	}
}

// TestBackupWithoutNewestEventsVerifies verifies a backup without the newest events. Their loss must be explained in
// the restore, not in the backup.
func TestBackupWithoutNewestEventsVerifies(t *testing.T) {
	o := &compromisedBroker{t, sampleLog(t)}
	newest := o.auditLog().Signed
	older := &compromisedBroker{t, slices.Clone(o.leaves[:o.first("GrantOpened")-2])}
	b := older.backup()
	b.Before = []Seen{{Signed: newest}}
	b.Pinned = o.state().Chain()
	if whole, err := VerifyLeaves(b); err != nil || whole.Signed.Size >= newest.Size {
		t.Errorf("%d events, %v", whole.Signed.Size, err)
	}
}

func foreignChain(t *testing.T) policy.Chain {
	t.Helper()
	o := &compromisedBroker{t, sampleLog(t)}
	first, ok := o.state().Chain().At(1)
	if !ok {
		t.Fatal("no policy")
	}
	doc := *first
	doc.Expires++
	payload, err := policy.Draft(doc)
	if err != nil {
		t.Fatal(err)
	}
	proof, err := statement.SignPayload(statement.KindPolicy, payload, signtest.Ed25519("dave"))
	if err != nil {
		t.Fatal(err)
	}
	chain, err := policy.Genesis(proof)
	if err != nil {
		t.Fatal(err)
	}
	return chain
}
