package cluster

import (
	"bytes"
	"cmp"
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
)

// singleNode is a one-broker cluster whose data is in a temporary directory.
type singleNode struct {
	t          *testing.T
	deployment *brokertest.Deployment
	dir        string
	node       *Node
	seams      Seams
	clock      statement.Time // the node's time; 0 means the real clock
}

func newSingleNode(t *testing.T) *singleNode {
	t.Helper()
	l := &singleNode{t: t, deployment: brokertest.New(t, nil), dir: t.TempDir()}
	if err := storage.Bootstrap(l.config().StorageOptions(), l.deployment.Chain.Proofs()); err != nil {
		t.Fatal(err)
	}
	l.open()
	t.Cleanup(func() { l.close() })
	return l
}

func (l *singleNode) config() Config {
	return Config{Name: "b1", Dir: l.dir, Log: l.t.Output(), Seams: l.seams,
		Now: func() statement.Time { return cmp.Or(l.clock, statement.TimeOf(time.Now())) }}
}

func (l *singleNode) open() {
	l.t.Helper()
	node, err := Open(l.config())
	if err != nil {
		l.t.Fatal(err)
	}
	l.node = node
	if err := node.Ready(l.t.Context()); err != nil {
		l.t.Fatal(err)
	}
}

func (l *singleNode) close() {
	l.t.Helper()
	if l.node == nil {
		return
	}
	if err := l.node.Close(); err != nil {
		l.t.Fatal(err)
	}
	l.node = nil
}

func (l *singleNode) restart() {
	l.t.Helper()
	l.close()
	l.open()
}

func (l *singleNode) propose(p statement.Proof) (fsm.Outcome, error) {
	l.t.Helper()
	command, err := fsm.CommandFor(p, 0)
	if err != nil {
		l.t.Fatal(err)
	}
	return l.node.Propose(context.Background(), command)
}

// refusal returns a validly signed request that the node will refuse, because its host is not enrolled. Submitting it logs
// exactly one event.
func (l *singleNode) refusal() statement.Proof {
	return l.deployment.SignRequest("alice", "web-deploy", "web1", 60, l.deployment.Keys["alice"], nil)
}

func (l *singleNode) digest() (digest statement.Hash, index uint64) {
	l.t.Helper()
	err := l.node.ReadLinearizable(l.t.Context(), func(s *fsm.State) {
		digest = s.Digest()
		index = s.Index()
	})
	if err != nil {
		l.t.Fatal(err)
	}
	return digest, index
}

func (l *singleNode) file(name string) string { return filepath.Join(l.dir, name) }

// alter flips one bit in every occurrence of old in a file. The test fails if there is none.
func alter(t *testing.T, path string, old []byte) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	changed := bytes.Clone(old)
	changed[len(old)-2] ^= 1
	if !bytes.Contains(data, old) {
		t.Fatalf("%s holds no %q", path, old)
	}
	if err := os.WriteFile(path, bytes.ReplaceAll(data, old, changed), 0o600); err != nil {
		t.Fatal(err)
	}
}
