package cluster

import (
	"errors"
	"io"
	"iter"
	"os"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
)

// SignRestore returns a message, signed by the operator dave, that authorises a restore from an audit log of the given size.
// The optional callback bend edits it before it is signed. The root hash is a dummy, because it is pim-brokerd that checks
// it.
func SignRestore(w *brokertest.Deployment, size uint64, bend func(*statement.Restore)) statement.Proof {
	body := statement.Restore{Head: w.Head(statement.KindRestore, "dave"), Epoch: 1, Size: size,
		Root: statement.HashOf([]byte("root")), Why: "all disks burnt"}
	body.Created -= 2 // a message signed in the same second would count as predating the restore
	if bend != nil {
		bend(&body)
	}
	return w.Sign(body, body.Person)
}

// IterateEvents returns the events as the iterator that storage.Restore reads.
func IterateEvents(leaves [][]byte) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		for _, leaf := range leaves {
			if !yield(leaf, nil) {
				return
			}
		}
	}
}

func TestFailedRestoreLeavesTheDirectoryEmpty(t *testing.T) {
	l := newSingleNode(t)
	l.propose(l.refusal())
	l.propose(l.refusal())
	leaves, _, err := l.node.Events(0, 100)
	if err != nil {
		t.Fatal(err)
	}
	size := uint64(len(leaves))
	other := brokertest.New(t, nil)
	broken := errors.New("the file is cut short")
	for why, try := range map[string]struct {
		proof  statement.Proof
		events iter.Seq2[[]byte, error]
		now    statement.Time
		name   statement.BrokerName
		says   string
	}{
		"an event is missing": {SignRestore(l.deployment, size, nil), IterateEvents(leaves[:size-1]), 0, "b1",
			"the audit log has 2"},
		"one in the middle": {SignRestore(l.deployment, size-1, nil),
			IterateEvents(append(leaves[:1:1], leaves[2:]...)), 0, "b1", "event 1 in the restore file is missing or invalid"},
		"the file breaks off": {SignRestore(l.deployment, size, nil), func(yield func([]byte, error) bool) {
			yield(nil, broken)
		}, 0, "b1", "cut short"},
		"nothing is in it": {SignRestore(l.deployment, 1, nil), IterateEvents(nil), 0, "b1", "has no events"},
		"it is signed by mallory": {SignRestore(l.deployment, size, func(r *statement.Restore) {
			r.Person = "mallory"
		}), IterateEvents(leaves), 0, "b1", "not an operator"},
		"it is another deployment's": {SignRestore(other, size, nil), IterateEvents(leaves), 0, "b1", "another deployment"},
		"it was signed yesterday": {SignRestore(l.deployment, size, nil), IterateEvents(leaves), brokertest.Now() + 86400,
			"b1", "restore expired at"},
		"the clock here is behind": {SignRestore(l.deployment, size, nil), IterateEvents(leaves), brokertest.Now() - 86400,
			"b1", "which is in the future"},
		"the policy lists no b9": {SignRestore(l.deployment, size, nil), IterateEvents(leaves), 0, "b9",
			"broker b9 is not in the restored policy"},
		"it is no restore at all": {l.refusal(), IterateEvents(leaves), 0, "b1", "request"},
	} {
		config := Config{Name: try.name, Dir: t.TempDir(), Log: io.Discard, Now: brokertest.Now}
		if try.now != 0 {
			config.Now = func() statement.Time { return try.now }
		}
		err := storage.Restore(config.StorageOptions(), storage.Restored{Proof: try.proof, Events: try.events})
		if err == nil || !strings.Contains(err.Error(), try.says) {
			t.Errorf("%s: %v, want %q", why, err, try.says)
		}
		if left, err := os.ReadDir(config.Dir); err != nil || len(left) > 0 {
			t.Errorf("%s: %v is left, %v", why, left, err)
		}
	}
	if err := storage.Restore(l.config().StorageOptions(), storage.Restored{Proof: SignRestore(l.deployment, size, nil),
		Events: IterateEvents(leaves)}); !errors.Is(err, storage.ErrUsed) {
		t.Errorf("over a disk: %v", err)
	}
}

// TestNodeRefusesToStartFromInterruptedRestore stops it before each of its last steps, as a crash would.
func TestNodeRefusesToStartFromInterruptedRestore(t *testing.T) {
	l := newSingleNode(t)
	l.propose(l.refusal())
	leaves, _, err := l.node.Events(0, 100)
	if err != nil {
		t.Fatal(err)
	}
	proof := SignRestore(l.deployment, uint64(len(leaves)), nil)
	for _, missing := range []string{"disk", storage.RaftFile, storage.EventsFile, storage.SnapshotsDir} {
		config := l.config()
		config.Dir = t.TempDir()
		if err := storage.Restore(config.StorageOptions(), storage.Restored{Proof: proof, Events: IterateEvents(leaves)}); err != nil {
			t.Fatal(err)
		}
		if err := os.RemoveAll(config.Dir + "/" + missing); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(config); !errors.Is(err, storage.ErrDamaged) {
			t.Errorf("without %s: %v", missing, err)
		}
		if err := storage.Restore(config.StorageOptions(), storage.Restored{Proof: proof, Events: IterateEvents(leaves)}); !errors.Is(err, storage.ErrUsed) {
			t.Errorf("again, over what is left without %s: %v", missing, err)
		}
	}
}
