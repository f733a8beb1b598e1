package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// How long a read waits for the cluster: long enough for a new leader to be elected.
const (
	readTimeout = 3 * time.Second
	askTimeout  = 1 * time.Second // one question to one leader
	askEvery    = 25 * time.Millisecond
)

var (
	errNoLeader = errors.New("the cluster has no leader")
	errNothing  = errors.New("the first policy or the restore has not been committed yet")
)

// ReadLinearizable calls fn with a state that holds everything acknowledged before the call, whoever leads: a leader
// makes sure that it still does, any other broker asks the leader how far the log has come and waits until it has come
// as far. It fails with Unavailable when that takes longer than readTimeout: a broker cut off from the majority shows
// nothing. In all reads, fn must neither keep the state nor take long.
func (n *Node) ReadLinearizable(ctx context.Context, fn func(*fsm.State)) error {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	_, err := n.leaderIndex.wait(ctx)
	return n.showState(err, fn)
}

// ReadLinearizableForHost is ReadLinearizable for the streams of hosts, of which thousands read at the same moment. They
// have their own queue, so that no other read waits behind them. Time in that queue does not count towards readTimeout,
// because hosts that reconnect would only add to the load. Without a leader, a read can therefore take twice as long to fail.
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
	defer n.announceCommit() // the caller may be a follower that waits for it
	return n.showState(n.confirmLeading(ctx), fn)
}

// ReadUnconfirmed is ReadLinearizable for the checks before and after a proposal, which the commit confirms. On the
// leader it asks no majority.
func (n *Node) ReadUnconfirmed(ctx context.Context, fn func(*fsm.State)) error {
	if n.readIfLeading(fn) {
		return nil
	}
	return n.ReadLinearizable(ctx, fn)
}

// readIfLeading calls fn if this node takes itself for the leader, and has applied all that earlier leaders committed.
func (n *Node) readIfLeading(fn func(*fsm.State)) (called bool) {
	n.mu.Lock()
	caughtUp := n.barrierTerm == n.raft.CurrentTerm()
	n.mu.Unlock()
	if caughtUp && n.raft.State() == raft.Leader {
		_ = n.machine.read(func(state *fsm.State) { // after an error fn was not called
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

// ReadStale calls fn with what this node has applied, whoever leads: committed, but perhaps not everything that is.
// Only the record is made from it. Before a restore is filed the state is empty, so that the copy is not signed as a
// record.
func (n *Node) ReadStale(fn func(*fsm.State)) error {
	return n.machine.readStored(func(state *fsm.State) {
		if state.Epoch().Number < n.founding.Epoch {
			state = fsm.NewState()
		}
		fn(state)
	})
}

// ReadStaleUnsynced calls fn with what this node has applied, for metrics. Unlike ReadStale it does not wait for the
// disk, and it shows a restored state before the restore is filed.
func (n *Node) ReadStaleUnsynced(fn func(*fsm.State)) error { return n.machine.read(fn) }

// Chain returns the policies that this node knows, whoever leads. They serve to find and check other brokers, and never
// to answer a person or a host.
func (n *Node) Chain() policy.Chain {
	chain := n.policies.newest()
	_ = n.machine.read(func(state *fsm.State) { // a node that failed knows what it knew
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

// Ready waits until this node can answer for the cluster.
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

// readIndex returns the number of events that a state must have folded to hold everything acknowledged before the call.
// It tries until ctx ends: the leader may be gone and the next not yet elected. It also waits for those events, once
// for all readers, because every event would wake each of thousands.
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

// confirmLeading returns nil when this node leads and has applied what was committed when it was called. A leader's
// lease is not enough, because it does not make reads linearizable. Neither is a majority's word that this node leads:
// another broker may have applied and shown what is committed before this one has.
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

// verifyLeader waits until a majority has answered a request that was sent after the call. Raft's VerifyLeader also
// counts answers to earlier requests, and their senders may have elected another leader since.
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

// allVote reports whether every member has a vote. Raft's VerifyLeader takes any member's answer for a vote: beside one
// that watches, or is not caught up yet, a leader cut off from all others would take itself for theirs. An entry is
// committed by those that vote alone.
func (n *Node) allVote() bool {
	members := n.raft.GetConfiguration()
	return members.Error() == nil &&
		!slices.ContainsFunc(members.Configuration().Servers, func(s raft.Server) bool {
			return s.Suffrage != raft.Voter
		})
}

// waitApplied waits until the commands among the raft entries after since, up to committed, are applied. What the log
// no longer holds is in a snapshot, and so was applied.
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
