package hosttest

import (
	"fmt"
	"testing"
	"testing/fstest"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

// AuditLog is a broker's audit log for tests, which may have been tampered with. Files holds its Merkle tree as files
// (tiles), and Head has the tree's size and root hash. The events are dummies, because hosts never read them.
type AuditLog struct {
	Files fstest.MapFS
	Head  statement.LogHead
}

// Unchanged tells NewAuditLog not to tamper with any leaf.
const Unchanged = 1 << 20

// NewAuditLog returns an audit log with size leaves, in which the leaf at index changed has been tampered with.
func NewAuditLog(t testing.TB, size, changed int) AuditLog {
	t.Helper()
	leaves := make([][]byte, size)
	for i := range leaves {
		leaves[i] = fmt.Appendf(nil, "event %d", i)
	}
	if changed < size {
		leaves[changed] = []byte("not what happened")
	}

	r := AuditLog{Files: fstest.MapFS{}}
	head, files, err := tiles.Grow(statement.LogHead{}, tiles.FromFS(r.Files), leaves)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		r.Files[f.Path] = &fstest.MapFile{Data: f.Data}
	}
	r.Head = head
	return r
}

// Source returns a reader for the log's tiles.
func (r AuditLog) Source() logtree.Source { return tiles.FromFS(r.Files) }

// Signed returns the log's checkpoint, signed with key.
func (r AuditLog) Signed(t testing.TB, d *brokertest.Deployment, key ssh.Signer) string {
	t.Helper()
	text, err := logtree.Sign(logtree.Checkpoint{Deployment: d.Chain.Deployment(), LogHead: r.Head}, key)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
