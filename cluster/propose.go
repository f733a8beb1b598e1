package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/cluster/storage"
)

// handOverEvery is the minimum time between attempts to transfer leadership because of a wrong clock or a full disk.
const handOverEvery = 5 * time.Second

// Propose timestamps a command, submits it to the cluster, and returns the outcome. A refusal is a *broker.Error. After
// an Unavailable error the outcome is unknown, and it is safe to propose the same command again. If this node is not
// the leader, Propose does nothing and returns fsm.ErrNotLeader.
//
// A command that would change nothing, such as a replay or a message from an unknown key, is answered from the
// committed state without a raft entry. Outsiders therefore cannot fill the log.
func (n *Node) Propose(ctx context.Context, command fsm.Command) (fsm.Outcome, error) {
	// Propose only one policy revision at a time. If two competing revisions arrive together, the second then waits
	// until the first is committed, and is refused in its dry run.
	if command.Kind == fsm.AdoptPolicy {
		select {
		case n.adopting <- struct{}{}:
			defer func() { <-n.adopting }()
		case <-ctx.Done():
			return fsm.Outcome{}, unavailable(ctx.Err())
		}
	}
	return n.propose(ctx, command, n.ReadLinearizableAsLeader)
}

// propose implements Propose. It first does a dry run of the command, and calls look if that needs a linearizable read
// of the state.
func (n *Node) propose(ctx context.Context, command fsm.Command,
	look func(context.Context, func(*fsm.State)) error) (fsm.Outcome, error) {
	command.At = n.now()
	changes := false
	var idle applied
	var urgency fsm.Urgency
	var wrongClock error
	preview := func(state *fsm.State) {
		// Check that our clock is not behind the newest event. A restore (BeginEpoch) is exempt, because it resets the
		// audit log's time.
		if command.Kind != fsm.BeginEpoch {
			wrongClock = event.CheckLogTime(state.Now(), n.now())
		}
		if wrongClock != nil {
			return
		}
		command = command.WithRulesOf(state)
		urgency = state.UrgencyOf(command)
		decided, err := fsm.Preview(state, command)
		changes = len(decided.Events) > 0 || command.Kind == fsm.Tick
		idle = applied{outcome: decided.Outcome, err: err}
	}

	var err error
	// Do a dry run on the local state, which is stale if this node is no longer the leader. If the command produces
	// events, committing them will prove that it still is, so the slower linearizable read can be skipped.
	//
	// This must also apply to refusals that produce an event. If they took longer than successes, a caller could
	// recognise a wrong TOTP code by the delay, and hang up before the guess was counted.
	if !n.readIfLeading(preview) || !changes || n.Low() {
		err = look(ctx, preview)
	}
	if err == nil && wrongClock != nil {
		n.handOverForTime(wrongClock)
		err = wrongClock
	}
	if err != nil {
		return fsm.Outcome{}, err
	}

	// Answer without a raft entry if nothing would change. Do the same for a policy revision whose number was just
	// taken by another revision. Before rules version 9, logging that conflict would stop all new grants.
	if !changes || errors.Is(idle.err, fsm.ErrLostRace) {
		return idle.outcome, idle.err
	}
	if err := n.checkDiskSpace(urgency); err != nil {
		return fsm.Outcome{}, err
	}
	// On an almost full disk, return a refusal without logging it, to save the reserved space. A wrong TOTP code is
	// still logged, because otherwise codes could be guessed without limit.
	if idle.err != nil && n.Low() && broker.ReasonOf(idle.err).Code != "code-wrong" {
		return idle.outcome, idle.err
	}

	return n.apply(ctx, command)
}

// apply appends a command to the raft log, and waits for the state machine's result.
func (n *Node) apply(ctx context.Context, command fsm.Command) (fsm.Outcome, error) {
	data, err := storage.EncodeEntry(command)
	if err != nil {
		return fsm.Outcome{}, err
	}

	// Submit the entry. Once a majority has stored it, raft calls machine.Apply with it on every broker.
	n.expectCommit()
	future := n.raft.Apply(data, enqueueTimeout)
	if err := await(ctx, future); err != nil {
		return fsm.Outcome{}, unknown(err)
	}
	n.announcement.Reset(announceDelay)

	answer, isAnswer := future.Response().(applied)
	if !isAnswer {
		return fsm.Outcome{}, unknown(fmt.Errorf("unexpected response from raft: %v", future.Response()))
	}
	var refused *broker.Error
	if answer.err != nil && !errors.As(answer.err, &refused) {
		return fsm.Outcome{}, unknown(answer.err)
	}
	return answer.outcome, answer.err
}

// handOverForTime asks for leadership to be transferred. It is called when this broker cannot timestamp commands,
// because its clock is behind the newest event. Another broker, whose clock may be right, could carry on.
func (n *Node) handOverForTime(why error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if time.Now().After(n.noHandOverBefore) {
		n.noHandOverBefore = time.Now().Add(handOverEvery)
		n.log.Error("CLOCK: the last event's time is ahead of this broker's clock; see pim-ssh cluster status", "error", why)
		n.handOverSoon.set()
	}
}

// await waits until the raft future completes or ctx ends. Ending ctx does not cancel the raft operation.
func await(ctx context.Context, future raft.Future) error {
	settled := make(chan error, 1)
	go func() { settled <- future.Error() }()
	select {
	case err := <-settled:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func unavailable(err error) error {
	return broker.Refusef(broker.Unavailable, "try again in a moment", "this broker is currently unavailable: %w", err)
}

func unknown(err error) error {
	return broker.Refusef(broker.Unavailable, "try again; it is safe to repeat, because duplicates are ignored",
		"the change may or may not have been recorded: %w", err)
}
