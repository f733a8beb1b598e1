package cluster

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/rules/fsm"
	"pim-ssh/cluster/storage"
)

// This file tests the cases under "Where raft can panic" in packaging/doc/dev/cluster.md.

var errNoSpace = &fs.PathError{Op: "write", Path: storage.RaftFile, Err: syscall.ENOSPC}

// otherBroker is the header of the raft messages that these tests send to a node. It names the broker b2.
var otherBroker = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("b2"), Addr: []byte("b2")}

// receive delivers a message to the node's raft, and returns the response.
func (l *singleNode) receive(rpc raft.RPC) any {
	answer := make(chan raft.RPCResponse, 1)
	rpc.RespChan = answer
	l.node.Receive(rpc)
	return (<-answer).Response
}

// appendEntries acts as the leader of the given term, and sends the node the entries that follow previous. It reports
// whether the node accepted them.
func (l *singleNode) appendEntries(term uint64, previous *raft.Log, commit uint64, entries ...*raft.Log) bool {
	return l.receive(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: otherBroker, Term: term,
		PrevLogEntry: previous.Index, PrevLogTerm: previous.Term, Entries: entries, LeaderCommitIndex: commit},
	}).(*raft.AppendEntriesResponse).Success
}

// lastEntry returns the index and term of the node's last raft entry. The node must be the leader.
func (l *singleNode) lastEntry() *raft.Log {
	return &raft.Log{Index: l.node.raft.LastIndex(), Term: l.node.raft.CurrentTerm()}
}

// noopAfter returns a no-op raft entry of the given term that follows previous.
func noopAfter(previous *raft.Log, term uint64) *raft.Log {
	return &raft.Log{Index: previous.Index + 1, Term: term, Type: raft.LogNoop}
}

// TestATermThatCannotBeStoredStopsTheNode fills the disk for one write of the term, while running and at a start.
func TestATermThatCannotBeStoredStopsTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newSingleNode(t)
		var full atomic.Bool
		l.seams.Write = func(at Point, do func() error) error {
			if at == PointVote && full.Swap(false) {
				return errNoSpace
			}
			return do()
		}
		l.restart()
		l.propose(l.refusal())
		want, _ := l.digest()
		last := l.lastEntry()
		full.Store(true)
		if l.appendEntries(last.Term+1, last, 0, noopAfter(last, last.Term+1)) {
			t.Error("it accepted an entry of a term that it has not stored")
		}
		if err := l.node.Err(); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("it stopped for %v, want a full disk", err)
		}
		l.close()

		full.Store(true)
		node, err := Open(l.config())
		if err == nil {
			err = errors.Join(node.Err(), node.Close())
		}
		if !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("a start on a full disk says %v", err)
		}

		l.open()
		if got, _ := l.digest(); got != want {
			t.Errorf("the state after the restart is %s, want %s", got, want)
		}
	})
}

// TestALogThatBeginsAfterTheSnapshotIsRefused removes the snapshot for which raft has truncated its log.
func TestALogThatBeginsAfterTheSnapshotIsRefused(t *testing.T) {
	l := newSingleNode(t)
	l.seams.Tune = func(config *raft.Config) { config.TrailingLogs = 1 }
	l.restart()
	l.propose(l.refusal())
	if err := l.node.raft.Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	l.close()
	snapshots, err := filepath.Glob(filepath.Join(l.file(storage.SnapshotsDir), "*"))
	if err != nil || len(snapshots) != 1 {
		t.Fatalf("got the snapshots %v (%v), want one", snapshots, err)
	}
	remove(t, snapshots[0])
	if _, err := Open(l.config()); !errors.Is(err, storage.ErrDamaged) {
		t.Errorf("got %v, want ErrDamaged", err)
	}
}

func TestRaftPanicOverMalformedConfigurationIsBlamedOnTheLogEntry(t *testing.T) {
	defer func() {
		if cause := recover(); !isAboutAnEntry(cause) {
			t.Errorf("got the panic %v", cause)
		}
	}()
	raft.DecodeConfiguration([]byte{0xc1})
}

func TestABugAtStartupIsNotReportedAsDamage(t *testing.T) {
	for _, bug := range []any{"a bug", errors.New("a bug")} {
		n := &Node{seams: Seams{NewRaft: func(*raft.Config, raft.FSM, raft.LogStore, raft.StableStore,
			raft.SnapshotStore, raft.Transport) (*raft.Raft, error) {
			panic(bug)
		}}}
		func() {
			defer func() {
				if cause := recover(); cause != bug {
					t.Errorf("got the panic %v, want %v", cause, bug)
				}
			}()
			t.Errorf("it returned %v", n.startRaft(nil, nil, nil, nil))
		}()
	}
}

// crashDirVariable is the environment variable that tells a child process which data directory to crash on.
const crashDirVariable = "PIM_TEST_CRASH_DIR"

// TestARestartAfterAPanicLosesNothing causes, in a child process, each panic that the broker does not prevent. The
// broker must then start with the state that it had, or refuse a disk that is damaged.
func TestARestartAfterAPanicLosesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		crash func(*singleNode)
		says  string
		want  error
	}{
		"truncated entry":   {commitTruncatedEntry, "panic: log not found", nil},
		"unusable snapshot": {commitEntryUnderUnusedSnapshot, "panic: log not found", nil},
		"altered entry":     {commitAlteredEntry, "was altered", storage.ErrDamaged},
		"truncated file":    {readTruncatedFile, "unexpected fault address", storage.ErrDamaged},
	} {
		t.Run(name, func(t *testing.T) {
			if dir := os.Getenv(crashDirVariable); dir != "" {
				synctest.Test(t, func(t *testing.T) {
					l := &singleNode{t: t, dir: dir}
					defer l.close()
					c.crash(l)
				})
				return
			}
			l := newSingleNode(t)
			l.propose(l.refusal())
			want, _ := l.digest()
			l.close()
			child := exec.CommandContext(t.Context(), os.Args[0], "-test.run="+t.Name())
			child.Env = append(os.Environ(), crashDirVariable+"="+l.dir)
			output, _ := child.CombinedOutput() // the output says how it ended
			if !strings.Contains(string(output), c.says) || !strings.Contains(string(output), "raftState).goFunc") {
				t.Fatalf("no goroutine of raft's crashed with %q:\n%s", c.says, output)
			}
			if err := storage.Preflight(l.dir); !errors.Is(err, c.want) {
				t.Fatalf("the next start says %v, want %v", err, c.want)
			}
			if c.want != nil {
				return
			}
			l.open()
			if got, _ := l.digest(); got != want {
				t.Errorf("the state after the restart is %s, want %s", got, want)
			}
		})
	}
}

// commitTruncatedEntry makes raft panic over a missing entry. A new leader replaces an uncommitted entry, but the disk
// fills up after the old entry is deleted and before the new one is stored. The next leader then commits the old entry.
func commitTruncatedEntry(l *singleNode) {
	var writesLeft atomic.Int64
	l.seams.Write = func(at Point, do func() error) error {
		if at == PointLog && writesLeft.Add(-1) == 0 {
			return errNoSpace
		}
		return do()
	}
	l.open()
	last := l.lastEntry()
	old := noopAfter(last, last.Term+1)
	l.appendEntries(old.Term, last, 0, old)
	writesLeft.Store(2) // the truncation succeeds
	l.appendEntries(old.Term+1, last, 0, noopAfter(last, old.Term+1))
	l.appendEntries(old.Term+2, old, old.Index)
}

// commitEntryUnderUnusedSnapshot makes raft panic over a missing entry. A snapshot replaces the raft log, but the state
// machine has failed and cannot load the snapshot. The leader then commits an entry of the deleted log.
func commitEntryUnderUnusedSnapshot(l *singleNode) {
	l.open()
	last := l.lastEntry()
	old := noopAfter(last, last.Term+1)
	l.appendEntries(old.Term, last, 0, old)
	state, err := fsm.EncodeState(l.node.machine.state)
	if err != nil {
		l.t.Fatal(err)
	}
	l.node.machine.fail(errNoSpace)
	l.receive(raft.RPC{Reader: bytes.NewReader(state), Command: &raft.InstallSnapshotRequest{RPCHeader: otherBroker,
		SnapshotVersion: raft.SnapshotVersionMax, Term: old.Term, LastLogIndex: old.Index + 1, LastLogTerm: old.Term,
		Size: int64(len(state)), ConfigurationIndex: 1,
		Configuration: raft.EncodeConfiguration(l.node.raft.GetConfiguration().Configuration())}})
	l.appendEntries(old.Term, old, old.Index)
}

// commitAlteredEntry makes raft panic by corrupting an entry on disk after it is stored and before it is committed. The
// entry is too large for the cache, so raft has to read it back.
func commitAlteredEntry(l *singleNode) {
	l.open()
	last := l.lastEntry()
	entry := noopAfter(last, last.Term+1)
	entry.Data = bytes.Repeat([]byte("large"), 8<<10)
	l.appendEntries(entry.Term, last, 0, entry)
	flipByteInPlace(l.t, l.file(storage.RaftFile), entry.Data)
	l.appendEntries(entry.Term, entry, entry.Index)
}

// readTruncatedFile crashes raft by truncating raft.db while bbolt has it memory-mapped.
func readTruncatedFile(l *singleNode) {
	l.open()
	last := l.lastEntry()
	truncate(l.t, l.file(storage.RaftFile), 2*int64(os.Getpagesize()))
	l.appendEntries(last.Term+1, last, 0)
}
