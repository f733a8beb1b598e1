package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
	"pim-ssh/cluster/transport"
)

// watchLeadership runs the leader's periodic duties, and frees a stuck candidate (see heldCandidate), until the node
// closes.
func (n *Node) watchLeadership() {
	var was heldCandidate
	usual := n.raft.ReloadableConfig()
	look := time.NewTimer(membersEvery)
	defer look.Stop()
	for {
		select {
		case leads := <-n.raft.LeaderCh():
			n.log.Info("leadership", "broker", n.name, "leads", leads, "term", n.raft.CurrentTerm())
			if leads {
				n.startLeading()
			}
		case <-n.handOverSoon:
			n.tryHandOver()
		case <-look.C:
			n.savePolicies()
			n.spaceSnapshots(forEntrySize(usual, n.entries))

			is := n.heldCandidate()
			if is.leader != "" && was == is {
				n.transport.ReleaseCandidate(is.term)
			}
			was = is

			ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
			next := membersEvery
			if n.raft.State() == raft.Leader && !n.handOverForClock(ctx) && n.reconcileMembers(ctx) {
				next = stepEvery
			}
			cancel()
			look.Reset(next)
		case <-n.closing:
			return
		}
	}
}

// spaceSnapshots sets how many commands raft applies between two snapshots. A larger state costs more to snapshot, so
// it is snapshotted less often, which keeps the average cost per command constant.
func (n *Node) spaceSnapshots(config raft.ReloadableConfig) {
	// The read fails only after a fatal error, when the node takes no more snapshots anyway.
	_ = n.machine.read(func(state *fsm.State) {
		replayed := state.Chain().Ref().Revision - state.RevisionAfter(n.machine.snapshotted.Load())
		if replayed > maxReplayedRevisions && state.Rules() >= feature.PackedSnapshots {
			config.SnapshotThreshold = 1
		}
		config.SnapshotThreshold *= uint64(1 + 2*state.Size()/snapshotAfter)
	})
	if err := n.raft.ReloadConfig(config); err != nil {
		n.log.Error("cannot change raft's snapshot threshold", "error", err)
	}
}

// announceCommit sends the current commit index to the followers right away. Raft itself would send it only with the
// next entry, or after 50 to 100 ms.
func (n *Node) announceCommit() {
	term := n.raft.CurrentTerm()
	commit := n.raft.CommitIndex()
	if n.raft.State() == raft.Leader && n.raft.CurrentTerm() == term {
		n.transport.AnnounceCommit(term, commit)
	}
}

// savePolicies stores in raft.db the audit log's policy revisions, and the operator's message that added this broker to
// the cluster. After a restart, this broker needs them to connect to the leader.
func (n *Node) savePolicies() {
	var adopted policy.Chain
	var events uint64
	err := n.machine.read(func(state *fsm.State) {
		adopted = state.Chain()
		events = state.Index()
	})
	if err == nil {
		err = errors.Join(n.policies.save(adopted, events), n.saveAdded())
	}
	if err != nil && n.admission.MayLog("policies", n.name) {
		n.log.Error("cannot save policies and membership to raft.db", "error", err)
	}
}

// ClockDiffers reports whether this broker's clock differs from those of most brokers.
func (n *Node) ClockDiffers(ctx context.Context) bool { return !n.alone() && n.clocks.Differ(ctx) }

// handOverForClock transfers leadership if this broker's clock differs from most brokers' clocks, and reports whether
// it differs. A leader with a wrong clock would reject valid signed messages as too old or too new.
func (n *Node) handOverForClock(ctx context.Context) bool {
	if !n.ClockDiffers(ctx) {
		return false
	}
	n.log.Error("CLOCK: this broker's clock differs from most brokers' clocks; handing over leadership", "clock", n.now())
	n.tryHandOver()
	return true
}

// startLeading runs when this node becomes the leader. It applies all committed entries now, so that the first write
// does not have to wait for that. If the cluster is new, it also commits the initial policy revisions that are not in
// the log yet.
func (n *Node) startLeading() {
	retry := time.NewTicker(askEvery)
	defer retry.Stop()
	for n.raft.State() == raft.Leader {
		term := n.raft.CurrentTerm()
		ctx, cancel := context.WithTimeout(context.Background(), readTimeout)
		err := n.fileFounding(ctx)
		cancel()
		switch {
		case err == nil:
			n.foundedTerm = term
			return
		case broker.KindOf(err) != broker.Unavailable:
			n.machine.fail(fmt.Errorf("the first command was refused: %w", err))
			return
		}

		select {
		case <-n.closing:
			return
		case <-retry.C:
		}
	}
}

// fileFounding commits the signed messages that the cluster was bootstrapped or restored with, if the log does not have
// them yet. A broker that joined later has none.
func (n *Node) fileFounding(ctx context.Context) error {
	if err := n.confirmLeading(ctx); err != nil {
		return unavailable(err)
	}
	if n.joined() {
		return nil
	}

	var have, epoch uint64
	if err := n.machine.read(func(state *fsm.State) {
		have = state.Chain().Ref().Revision
		epoch = state.Epoch().Number
	}); err != nil {
		return unavailable(err)
	}

	look := func(ctx context.Context, fn func(*fsm.State)) error {
		if err := n.confirmLeading(ctx); err != nil {
			return unavailable(err)
		}
		return n.machine.read(fn)
	}

	for i, proof := range missingStatements(n.founding, have, epoch) {
		command, err := fsm.CommandFor(n.founding.Chain.Whole(proof), 0)
		if err != nil {
			return err
		}
		if have == 0 && i == 0 {
			command.Founding = n.founding.Chain.Ref().Revision
		}
		if _, err := n.propose(ctx, command, look); err != nil {
			return err
		}
	}
	return nil
}

// missingStatements returns the signed messages that must still be committed to initialise the cluster. For a new
// cluster, these are the initial policy revisions after the given one. For a cluster restored from a backup, it is the
// operator's restore message.
func missingStatements(f storage.Founding, revision, epoch uint64) []statement.Proof {
	switch {
	case f.Restore == nil:
		return f.Chain.Packed(revision)
	case epoch < f.Epoch:
		return []statement.Proof{*f.Restore}
	default:
		return nil
	}
}

// joined reports whether this broker joined an existing cluster.
func (n *Node) joined() bool { return transport.SeatOf(n.id).Disk != "" }

// alone reports whether no other member votes.
func (n *Node) alone() bool {
	return !slices.ContainsFunc(n.Seats(), func(s transport.Seat) bool { return s.Votes && s.ID() != n.id })
}

// HandOver lets another broker lead, if this one leads and there is another voter. It returns when this broker has
// given up leadership, or has failed to.
func (n *Node) HandOver() error {
	if n.alone() || n.raft.State() != raft.Leader {
		return nil
	}
	to, found := n.successor()
	if !found {
		return errors.New("cannot transfer leadership: no other broker is reachable and up to date")
	}
	if err := n.transferLeadership(to).Error(); err != nil {
		return fmt.Errorf("cannot transfer leadership: %w", err)
	}
	return nil
}

// tryHandOver calls HandOver and only logs a failure.
func (n *Node) tryHandOver() {
	if err := n.HandOver(); err != nil {
		n.log.Warn("this broker is still the leader", "error", err)
	}
}

// transferLeadership asks raft to make another broker the leader. It asks only once per term. On a second call in the
// same term, this broker simply steps down.
//
// A second transfer could deadlock raft: it can block for ever if the first is still waiting for a slow follower. After
// that, raft would refuse every new entry whenever this process was the leader.
func (n *Node) transferLeadership(to transport.Seat) raft.Future {
	term := n.raft.CurrentTerm()
	if n.transferTerm.Swap(term) != term {
		return n.raft.LeadershipTransferToServer(to.ID(), raft.ServerAddress(to.Name))
	}
	n.log.Warn("leadership transfer failed; stepping down", "term", term)
	n.transport.Resign(term)
	return resigned{}
}

// resigned is a raft.Future that always succeeds. transferLeadership returns it when the leader steps down instead of
// transferring.
type resigned struct{}

// Error always returns nil.
func (resigned) Error() error { return nil }

// successor returns the first other voter that answers and has nearly all events. raft itself would choose by the
// length of the log alone, and could choose a dead broker.
func (n *Node) successor() (transport.Seat, bool) {
	var asked sync.WaitGroup
	defer asked.Wait()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()

	voters := slices.DeleteFunc(n.Seats(), func(s transport.Seat) bool { return !s.Votes || s.ID() == n.id })
	own := n.Status().Events
	answers := make(chan *transport.Seat, len(voters))
	for _, seat := range voters {
		asked.Go(func() {
			if status, err := n.askStatus(ctx, seat.Name); err == nil && status.Events+withinReach >= own {
				answers <- &seat
			} else {
				answers <- nil
			}
		})
	}

	for range voters {
		if seat := <-answers; seat != nil {
			return *seat, true
		}
	}
	return transport.Seat{}, false
}
