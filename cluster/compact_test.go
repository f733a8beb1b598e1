package cluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
	"pim-ssh/packaging/test/wait"
)

// busyHost is a simulated host that reports many sudo commands to a single-node cluster.
type busyHost struct {
	t        testing.TB
	world    *brokertest.Deployment
	key      ssh.Signer
	sequence uint64
	runs     int
}

func enrolBusyHost(t testing.TB, world *brokertest.Deployment, node *Node) *busyHost {
	h := &busyHost{t: t, world: world, key: brokertest.Key(t)}
	h.file(node, world.Enrolment("web1", "web", h.key))
	return h
}

func (h *busyHost) file(node *Node, p statement.Proof) {
	h.t.Helper()
	command, err := fsm.CommandFor(p, 0)
	if err == nil {
		_, err = node.Propose(h.t.Context(), command)
	}
	if err != nil {
		h.t.Fatal(err)
	}
}

// batch returns a signed batch of reports for the given number of sudo commands. The commands look like Ansible's: each
// has a random token and its own temporary directory.
func (h *busyHost) batch(runs int) statement.Proof {
	var reports []statement.Report
	grant := broker.StemOf(statement.HashOf(fmt.Append(nil, h.sequence))).Grant()
	for range runs {
		h.runs++
		word := make([]byte, 32)
		for i := range word {
			word[i] = 'a' + rand.N[byte](26)
		}
		command := fmt.Sprintf("/bin/sh -c 'echo BECOME-SUCCESS-%s ; /usr/bin/python3 "+
			"/home/alice/.ansible/tmp/ansible-tmp-%d.%d-%d-%d/AnsiballZ_%s.py'", word, brokertest.Now(), rand.N(10_000_000),
			h.runs, rand.N[int64](1<<48), []string{"command", "copy", "apt", "systemd"}[rand.N(4)])
		r := statement.Report{Grant: string(grant), Session: fmt.Sprint("s-", h.runs), Service: "sudo", Account: "alice",
			At: brokertest.Now() - statement.Time(h.runs/5%600)}
		opened := r
		ran := r
		closed := r
		ran.Command = command
		opened.What = statement.SessionOpened
		ran.What = statement.CommandRan
		closed.What = statement.SessionClosed
		reports = append(reports, opened, ran, closed)
	}
	h.sequence++
	reports[0].Head = h.world.Head(statement.KindReport, "")
	reports[0].Sequence = h.sequence
	reports[0].Host = "web1"
	proof, err := statement.Sign(brokertest.Batch(reports...), h.key)
	if err != nil {
		h.t.Fatal(err)
	}
	return proof
}

func TestNodeSealsBundlesAndStopsAtAnAlteredBundle(t *testing.T) {
	t.Setenv("TMPDIR", "/dev/shm")
	l := newSingleNode(t)
	host := enrolBusyHost(t, l.deployment, l.node)
	for range logtree.Width {
		host.file(l.node, host.batch(1))
	}
	wait.For(t, "a bundle is sealed", func() bool { _, end := l.node.SealedBundles(); return end == 1 })
	large := host.batch(100)
	host.file(l.node, large)
	var entry raft.Log
	if err := l.node.entries.GetLog(l.node.raft.LastIndex(), &entry); err != nil || len(entry.Data) > len(large.Payload)/4 {
		t.Errorf("a raft entry of %d bytes for a payload of %d: %v", len(entry.Data), len(large.Payload), err)
	}
	before, _ := l.digest()
	l.close()
	salvaged, err := storage.Salvage(l.dir)
	if err != nil || salvaged.RaftError != nil || salvaged.State.Digest() != before || salvaged.Close() != nil {
		t.Fatalf("salvaged %+v, %v", salvaged, err)
	}
	l.open()
	if after, _ := l.digest(); after != before {
		t.Error("another state after a restart")
	}

	// Restart from a snapshot, because replaying the raft log has left the bundle in the cache.
	if err := l.node.raft.Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	l.close()
	l.open()
	sealed := filepath.Join(l.file(storage.EventsDir), "000.gz")
	if err := os.Chmod(sealed, 0o600); err != nil {
		t.Fatal(err)
	}
	alter(t, sealed, []byte{0x1f, 0x8b, 8})
	if _, _, err := l.node.Events(0, 2); err == nil || !errors.Is(l.node.Err(), storage.ErrDamaged) {
		t.Errorf("an altered bundle: %v, and the node says %v", err, l.node.Err())
	}
}

func TestRaftKeepsFewerEntriesWhileTheyAreLarge(t *testing.T) {
	usual := raft.ReloadableConfig{TrailingLogs: trailingCommands, SnapshotThreshold: snapshotAfter}
	for size, times := range map[int]uint64{2500: 1, 15 << 10: 4, 63 << 10: 16} {
		log := raft.NewInmemStore()
		for i := range uint64(40) {
			if err := log.StoreLog(&raft.Log{Index: 7 + i, Data: make([]byte, size)}); err != nil {
				t.Fatal(err)
			}
		}
		if got := forEntrySize(usual, log); got.TrailingLogs != trailingCommands/times || got.SnapshotThreshold != snapshotAfter/times {
			t.Errorf("entries of %d bytes: %+v", size, got)
		}
	}
}
