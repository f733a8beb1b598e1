//go:build lab && slow

package lab

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
)

// newestCheckpoint returns the audit log on a broker's disk, and its newest checkpoint.
func (c *load) newestCheckpoint(t testing.TB, b string) (logtree.Source, logtree.Signed) {
	t.Helper()
	source := tiles.FromFS(os.DirFS(filepath.Join(c.Tree(t, b), auditLogDir)))
	text, err := source(logtree.PathCheckpoint)
	if err != nil {
		t.Fatal(err)
	}
	signed, err := logtree.Open(text, c.deployment.Chain.Deployment(), c.deployment.Chain.Current().LogKeys())
	if err != nil {
		t.Fatal(err)
	}
	if string(signed.Broker) != b {
		t.Fatalf("%s shows a checkpoint of %s", b, signed.Broker)
	}
	return source, signed
}

// wantSameAuditLog waits until all brokers have checkpoints of the same size that cover every acknowledged message. It
// checks that these are identical, and returns one. The load must be paused.
func (c *load) wantSameAuditLog(t testing.TB) logtree.Signed {
	t.Helper()
	c.mu.Lock()
	newest := uint64(0)
	for _, k := range c.answers {
		newest = max(newest, k.answer.Index)
	}
	c.mu.Unlock()
	all := make([]logtree.Signed, len(brokers))
	wait.Within(t, "checkpoints of one size", time.Minute, func() bool {
		for i, b := range brokers {
			_, all[i] = c.newestCheckpoint(t, b)
		}
		return all[0].Size > newest && all[1].Size == all[0].Size && all[2].Size == all[0].Size
	})
	for i, b := range brokers {
		if all[i].Checkpoint != all[0].Checkpoint {
			t.Errorf("%d events give %s the tree %s and the state %s, and %s the tree %s and the state %s", all[0].Size,
				brokers[0], all[0].Root, all[0].State, b, all[i].Root, all[i].State)
		}
	}
	return all[0]
}

// checkAuditLogs stops the load, compares each broker's audit log with the answers that clients got, and runs pim-ssh
// audit verify.
func (c *load) checkAuditLogs(t *testing.T) {
	t.Helper()
	c.finish()
	c.wantSameAuditLog(t)
	for _, b := range brokers {
		c.checkAuditLog(t, b)
	}
	verified := c.pim(t, "frank", "audit", "verify").Want(t, 0)
	for _, received := range c.beats {
		for _, k := range c.answers {
			if statement.TimeOf(k.at) < received.at && k.answer.Index > received.index {
				t.Errorf("%s answered at %s that there is nothing after event %d; %d was acknowledged at %s",
					received.broker, received.at, received.index, k.answer.Index, k.at)
			}
		}
	}
	accepted, refused := c.counts()
	t.Logf("%d statements accepted and %d refused, each as answered on every disk; no beat of %d was early\n%s",
		accepted, refused, len(c.beats), verified.Out)
}

// checkAuditLog checks a broker's audit log against the answers. Each accepted message must occur once, at the index and
// with the grant that its answer gave. No refused message may occur.
func (c *load) checkAuditLog(t *testing.T, b string) {
	t.Helper()
	source, signed := c.newestCheckpoint(t, b)
	took := map[statement.Hash][]uint64{}
	opened := map[string]uint64{}
	_, err := tiles.ReadAfter(tiles.Edge{}, source, signed.LogHead, func(index uint64, entry []byte) {
		var e struct {
			Kind  string
			Proof *statement.Proof
			Grant json.RawMessage
		}
		if err := json.Unmarshal(entry, &e); err != nil {
			t.Fatalf("event %d: %v\n%s", index, err, entry)
		}
		switch e.Kind {
		case "RequestFiled", "DecisionFiled", "RequestWithdrawn", "GrantReturned", "GrantRevoked":
			took[e.Proof.Hash()] = append(took[e.Proof.Hash()], index)
		case "GrantOpened":
			var grant struct{ ID string }
			if err := json.Unmarshal(e.Grant, &grant); err != nil {
				t.Fatalf("event %d: %v\n%s", index, err, entry)
			}
			opened[grant.ID] = index
		}
	})
	if err != nil {
		t.Fatalf("the record of %s: %v", b, err)
	}
	for _, k := range c.answers {
		at := took[k.proof.Hash()]
		switch {
		case k.refused != nil && len(at) != 0:
			t.Errorf("%s: refused (%v), and the record has it at %v: %s", b, k.refused, at, k.proof.Payload)
		case k.refused == nil && (len(at) != 1 || at[0] != k.answer.Index):
			t.Errorf("%s: acknowledged at %d, and the record has it at %v: %s", b, k.answer.Index, at, k.proof.Payload)
		case k.refused == nil && k.answer.Grant != nil && opened[string(*k.answer.Grant)] == 0:
			t.Errorf("%s: the grant %s was acknowledged, and the record has it not: %s", b, *k.answer.Grant,
				k.proof.Payload)
		}
	}
}
