package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// How long a read waits for the cluster: long enough for a new leader to be elected.
const (
	readTimeout = 3 * time.Second
	askTimeout  = 1 * time.Second // for a single call to another broker
	askEvery    = 25 * time.Millisecond
)

var (
	errNoLeader = errors.New("the cluster has no leader")
	errNothing  = errors.New("the first policy or the restore has not been committed yet")
)

// ReadLinearizable calls fn with a state that includes every write acknowledged before the call. A leader first
// confirms that it still leads. A follower asks the leader for its event count and waits until it has caught up. If
// that takes longer than readTimeout, it fails with Unavailable, so a broker that is cut off from the majority serves
// no reads. As in all reads, fn must be quick and must not keep the state.
func (n *Node) ReadLinearizable(ctx context.Context, fn func(*fsm.State)) error {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	_, err := n.leaderIndex.wait(ctx)
	return n.showState(err, fn)
}

// ReadLinearizableForHost is like ReadLinearizable, but for host streams. Thousands of those read at the same moment,
// so they have a separate queue, and other reads do not wait behind them.
//
// Time in that queue does not count towards readTimeout, because hosts that timed out would reconnect and add to the
// load. Without a leader, a read can therefore take twice as long to fail.
func (n *Node) ReadLinearizableForHost(ctx context.Context, fn func(*fsm.State)) error {
	_, err := n.hostsIndex.wait(ctx)
	return n.showState(err, fn)
}

// ReadLinearizableAsLeader is ReadLinearizable on the leader. Any other broker returns fsm.ErrNotLeader at once.
func (n *Node) ReadLinearizableAsLeader(ctx context.Context, fn func(*fsm.State)) error {
	if leader := n.Leader(); leader != n.name {
		return &broker.Error{Kind: broker.Unavailable, Msg: "this broker is not the leader", Hint: "try again in a moment",
			Err: fsm.ErrNotLeader}
	}
	// Send the commit index to the followers right away. The caller may be a follower, whose own read is waiting for
	// that commit.
	defer n.announceCommit()
	return n.showState(n.confirmLeading(ctx), fn)
}

// ReadUnconfirmed is like ReadLinearizable, but on the leader it skips asking a majority whether this node still leads.
// Use it only for checks before or after Propose, where a successful commit proves the leadership anyway.
func (n *Node) ReadUnconfirmed(ctx context.Context, fn func(*fsm.State)) error {
	if n.readIfLeading(fn) {
		return nil
	}
	return n.ReadLinearizable(ctx, fn)
}

// readIfLeading calls fn if this node believes that it is the leader and has applied everything that earlier leaders
// committed.
func (n *Node) readIfLeading(fn func(*fsm.State)) (called bool) {
	n.mu.Lock()
	caughtUp := n.barrierTerm == n.raft.CurrentTerm()
	n.mu.Unlock()
	if caughtUp && n.raft.State() == raft.Leader {
		_ = n.machine.read(func(state *fsm.State) { // If the read fails, the function returns false.
			called = n.isFounded(state)
			if called {
				fn(state)
			}
		})
	}
	return called
}

func (n *Node) isFounded(state *fsm.State) bool {
	return state.Index() > 0 && state.Epoch().Number >= n.founding.Epoch
}

// showState calls fn with the state, unless err is set.
func (n *Node) showState(err error, fn func(*fsm.State)) error {
	empty := false
	if err == nil {
		err = n.machine.read(func(state *fsm.State) {
			empty = !n.isFounded(state)
			if !empty {
				fn(state)
			}
		})
	}

	if err == nil && empty {
		err = errNothing
	}
	if err != nil {
		return unavailable(err)
	}
	return nil
}

// ReadStale calls fn with this node's local state, which holds only committed changes but may be out of date. The
// broker uses it to publish the audit log.
//
// After a restore from backup, fn gets an empty state until the restore message is committed. This keeps the broker
// from signing a checkpoint that covers only the backup's events.
func (n *Node) ReadStale(fn func(*fsm.State)) error {
	return n.machine.readStored(func(state *fsm.State) {
		if state.Epoch().Number < n.founding.Epoch {
			state = fsm.NewState()
		}
		fn(state)
	})
}

// ReadStaleUnsynced calls fn with this node's local state, and is meant for metrics. Unlike ReadStale, it does not wait
// until the newest events are on disk. It also shows the real state, rather than an empty one, while a restore from
// backup is not yet committed.
func (n *Node) ReadStaleUnsynced(fn func(*fsm.State)) error { return n.machine.read(fn) }

// Chain returns the policy revisions that this node knows, even without a leader. Use them only to find and
// authenticate other brokers, never to answer a user or a host.
func (n *Node) Chain() policy.Chain {
	chain := n.policies.newest()
	// If the node has stopped on a fatal error, the read fails and the revisions from n.policies are returned.
	_ = n.machine.read(func(state *fsm.State) {
		if state.Chain().Ref().Revision >= chain.Ref().Revision {
			chain = state.Chain()
		}
	})
	return chain
}

// Leader returns the broker that leads as far as this node knows, or "".
func (n *Node) Leader() statement.BrokerName {
	name, _ := n.raft.LeaderWithID()
	return statement.BrokerName(name)
}

// Ready waits until this node can serve linearizable reads.
func (n *Node) Ready(ctx context.Context) error {
	retry := time.NewTicker(readyEvery)
	defer retry.Stop()
	for {
		err := n.ReadLinearizable(ctx, func(*fsm.State) {})
		if err == nil || n.Err() != nil {
			return n.Err()
		}
		select {
		case <-ctx.Done():
			return err
		case <-retry.C:
		}
	}
}

// readIndex asks the leader for its event count, and waits until this node has applied that many events. The state then
// includes every write acknowledged before the call. It retries until ctx ends, since an election may be under way.
//
// It waits once on behalf of all readers. If each reader waited by itself, every event would wake thousands of them.
func (n *Node) readIndex(ctx context.Context) (uint64, error) {
	retry := time.NewTicker(askEvery)
	defer retry.Stop()
	for {
		index, err := n.askLeader(ctx)
		if err == nil && n.Err() == nil {
			return index, n.machine.waitForEvents(ctx, index)
		}
		if n.Err() != nil {
			return index, errors.Join(err, n.Err())
		}
		select {
		case <-ctx.Done():
			return 0, err
		case <-n.closing:
			return 0, err
		case <-retry.C:
		}
	}
}

func (n *Node) askLeader(ctx context.Context) (uint64, error) {
	leader := n.Leader()
	switch {
	case leader == "" || (leader != n.name && n.peers == nil):
		return 0, errNoLeader
	case leader == n.name:
		return 0, n.confirmLeading(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return n.peers.Index(ctx, leader)
}

// confirmLeading makes it safe to serve a linearizable read as the leader.
//
// It first has a majority confirm that this node still leads, because raft's time-based leader lease does not guarantee
// that. It then waits until this node has applied everything that was committed before the call. A follower may already
// have shown those entries to a client, so the read must include them.
func (n *Node) confirmLeading(ctx context.Context) error {
	term := n.raft.CurrentTerm()
	last := n.raft.LastIndex()
	n.mu.Lock()
	caughtUp := n.barrierTerm == term
	since := n.barrierIndex
	n.mu.Unlock()

	if caughtUp && n.allVote() {
		committed := n.raft.CommitIndex()
		if err := n.verifyLeader(ctx, term); err != nil {
			return err
		}
		if n.raft.CurrentTerm() == term && n.allVote() {
			return n.waitApplied(ctx, since, committed)
		}
	}

	n.expectCommit()
	if err := await(ctx, n.raft.Barrier(enqueueTimeout)); err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.barrierTerm = term
	n.barrierIndex = last
	return nil
}

// verifyLeader waits until a majority has confirmed this node's leadership, in response to requests that were sent
// after the call began. Raft's own VerifyLeader is not enough, because it also counts responses to earlier requests.
// The followers that sent those may have elected another leader since.
func (n *Node) verifyLeader(ctx context.Context, term uint64) error {
	if n.seams.Verify != nil {
		return await(ctx, n.seams.Verify(n.raft))
	}

	call := n.transport.Answers.Next()
	for n.raft.CurrentTerm() == term {
		if err := await(ctx, n.raft.VerifyLeader()); err != nil {
			return err
		}

		margin := 0
		for _, seat := range n.Seats() {
			switch {
			case !seat.Votes:
			case seat.ID() == n.id || n.transport.Answers.After(call, term, seat.ID()):
				margin++
			default:
				margin--
			}
		}
		if margin > 0 {
			return nil
		}
	}
	return raft.ErrLeadershipLost
}

// allVote reports whether every member is a voter.
//
// Only then is raft's VerifyLeader safe, because it also counts answers from non-voters. A leader that reached only
// non-voters could wrongly believe that it still leads. So if there are any, the leader confirms its role by committing
// an entry instead, which counts only voters.
func (n *Node) allVote() bool {
	members := n.raft.GetConfiguration()
	return members.Error() == nil &&
		!slices.ContainsFunc(members.Configuration().Servers, func(s raft.Server) bool {
			return s.Suffrage != raft.Voter
		})
}

// waitApplied waits until the state machine has applied every command whose raft index is in (since, committed]. It
// ignores raft's internal entries. An entry that is no longer in the log was replaced by a snapshot, so it has already
// been applied.
func (n *Node) waitApplied(ctx context.Context, since, committed uint64) error {
	for index := committed; index > since; index-- {
		var entry raft.Log
		err := n.entries.GetLog(index, &entry)
		if errors.Is(err, raft.ErrLogNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		if entry.Type == raft.LogCommand {
			return n.machine.waitForEntry(ctx, index)
		}
	}
	return nil
}
