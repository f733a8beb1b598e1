package clustertest

import (
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster"
	"pim-ssh/cluster/storage"
)

// InjectedBug is a bug added on purpose, to show that the checks report it.
type InjectedBug string

// The bugs that tests can inject on purpose.
const (
	Unbroken       InjectedBug = ""
	NoVerify       InjectedBug = "a leader does not ask whether it still leads"
	NoSync         InjectedBug = "raft.db is not synced"
	ApplyTwice     InjectedBug = "an event is applied twice"
	ForgetEnds     InjectedBug = "an end is forgotten"
	ObeyRefusals   InjectedBug = "a statement about the archive counts although it is refused"
	LoseBundles    InjectedBug = "events.db names a sealed file that is not on the disk"
	FastHeartbeats InjectedBug = "raft answers heartbeats beside its main loop"
)

func (br InjectedBug) apply(s *cluster.Seams, dir string) {
	switch br {
	case NoVerify:
		s.Verify = func(*raft.Raft) raft.Future { return doneFuture{} }
	case NoSync:
		s.Store = func(o *bbolt.Options) { o.NoSync = true }
	case ApplyTwice:
		s.Evolve = func(state *fsm.State, e event.Event) {
			fsm.Evolve(state, e)
			if _, is := e.(*event.DecisionFiled); is {
				fsm.Evolve(state, e)
			}
		}
	case ForgetEnds:
		s.Evolve = evolveWithoutEnds
	case ObeyRefusals:
		s.Evolve = evolveWithRefusedArchives
	case LoseBundles:
		s.Events.Before = func(step storage.Step) error {
			if step == storage.StepCommit {
				_ = os.Remove(filepath.Join(dir, storage.EventsDir, "000.gz")) // it may be gone already
			}
			return nil
		}
	case FastHeartbeats:
		s.NewRaft = withFastHeartbeats(s.NewRaft)
	}
}

// doneFuture is a raft future that has already succeeded.
type doneFuture struct{}

// Error always returns nil.
func (doneFuture) Error() error { return nil }

// evolveWithoutEnds is like fsm.Evolve, but ignores events that return or revoke a grant.
func evolveWithoutEnds(state *fsm.State, e event.Event) {
	switch e.(type) {
	case *event.GrantReturned, *event.GrantRevoked:
		e = &event.PolicyForked{Header: e.Head()} // a no-op: PolicyForked for revision 0 has no effect
	}
	fsm.Evolve(state, e)
}

// evolveWithRefusedArchives is like fsm.Evolve, but treats a refused archive message as accepted.
func evolveWithRefusedArchives(state *fsm.State, e event.Event) {
	if refused, is := e.(*event.StatementRefused); is && refused.Statement == statement.KindArchive {
		e = &event.RecordArchived{Header: e.Head(), Person: refused.Person, Proof: refused.Proof}
	}
	fsm.Evolve(state, e)
}

// withFastHeartbeats injects the FastHeartbeats bug. It wraps the transport so that heartbeats bypass raft's main loop,
// as they do with the raft library's own transport.
func withFastHeartbeats(next cluster.NewRaft) cluster.NewRaft {
	return func(config *raft.Config, machine raft.FSM, log raft.LogStore, values raft.StableStore,
		snapshots raft.SnapshotStore, wire raft.Transport) (*raft.Raft, error) {
		fast := &fastTransport{raftTransport: wire.(raftTransport), rest: make(chan raft.RPC),
			closed: make(chan struct{})}
		return next(config, machine, log, values, snapshots, fast)
	}
}

// fastTransport delivers heartbeats directly to raft's handler, bypassing raft's main loop.
type fastTransport struct {
	raftTransport
	rest   chan raft.RPC // every other message
	closed chan struct{}
}

// Consumer returns the channel on which raft receives all messages except heartbeats.
func (f *fastTransport) Consumer() <-chan raft.RPC { return f.rest }

// SetHeartbeatHandler starts routing heartbeats to handle, and all other messages to Consumer.
func (f *fastTransport) SetHeartbeatHandler(handle func(raft.RPC)) {
	go func() {
		for {
			select {
			case rpc := <-f.raftTransport.Consumer():
				go f.pass(rpc, handle)
			case <-f.closed:
				return
			}
		}
	}()
}

func (f *fastTransport) pass(rpc raft.RPC, handleHeartbeat func(raft.RPC)) {
	if request, is := rpc.Command.(*raft.AppendEntriesRequest); is &&
		request.PrevLogEntry == 0 && len(request.Entries) == 0 && request.LeaderCommitIndex == 0 {
		handleHeartbeat(rpc)
		return
	}
	select {
	case f.rest <- rpc:
	case <-f.closed:
	}
}

// Close stops routing messages and closes the transport.
func (f *fastTransport) Close() error {
	close(f.closed)
	return f.raftTransport.Close()
}
