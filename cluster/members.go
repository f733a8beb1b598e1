package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/transport"
)

const (
	membersEvery = 2 * time.Second        // how often the leader checks for membership changes
	stepEvery    = 250 * time.Millisecond // replaces membersEvery while membership changes are in progress
	withinReach  = 256                    // a broker that is at most this many events behind has caught up
)

// memberChanges lists what must change in raft's configuration, so that it has the same members as the audit log.
type memberChanges struct {
	remove   []transport.Seat
	add      []transport.Seat // brokers to add; all start as non-voters, and future voters are promoted after catching up
	giveVote []transport.Seat // non-voting members to promote
}

// memberChangesOf returns the changes that would make raft's current members (seats) match the members in the state.
//
// It never adds one of the brokers that the cluster was created with. Those are in raft's configuration from the start,
// so one that is missing now was removed permanently.
func memberChangesOf(state *fsm.State, seats []transport.Seat) memberChanges {
	var p memberChanges
	in := map[transport.Seat]bool{}
	for _, seat := range seats {
		standing := state.Membership(seat.Name, seat.Disk)
		in[transport.Seat{Name: seat.Name, Disk: seat.Disk}] = true
		switch {
		case seat.Disk == "" && standing == fsm.Listed, seat.Disk != "" && standing == fsm.Watching:
		case seat.Disk != "" && standing == fsm.Voter:
			if !seat.Votes {
				p.giveVote = append(p.giveVote, seat)
			}
		default:
			p.remove = append(p.remove, seat)
		}
	}

	for _, m := range state.Members() {
		standing := state.Membership(m.Name, m.Disk)
		if member := standing == fsm.Watching || standing == fsm.Voter; member &&
			!in[transport.Seat{Name: m.Name, Disk: m.Disk}] {
			p.add = append(p.add, transport.Seat{Name: m.Name, Disk: m.Disk, Votes: standing == fsm.Voter})
		}
	}
	return p
}

// reconcileMembers adds, removes or promotes one raft member, to bring raft's configuration closer to the membership in
// the audit log. It returns true if it should be called again soon. Only the leader calls it.
func (n *Node) reconcileMembers(ctx context.Context) bool {
	if n.foundedTerm != n.raft.CurrentTerm() || n.confirmLeading(ctx) != nil {
		return false
	}

	var p memberChanges
	seats := n.Seats()
	if err := n.machine.read(func(state *fsm.State) { p = memberChangesOf(state, seats) }); err != nil {
		return false
	}

	switch {
	case len(p.remove) > 0:
		return n.removeOne(ctx, p.remove, seats)
	case len(p.add) > 0:
		return n.addMember(p.add[0])
	case len(p.giveVote) > 0:
		return n.giveVote(ctx, p.giveVote, seats)
	default:
		clear(n.caughtUp)
		return false
	}
}

// removeOne removes one member. A leader that is to be removed transfers leadership first. A voter is not removed
// unless a majority of the remaining voters is reachable.
func (n *Node) removeOne(ctx context.Context, leave, seats []transport.Seat) bool {
	for _, seat := range leave {
		if seat.ID() == n.id {
			n.log.Warn("this broker was removed from the cluster; handing over leadership")
			n.tryHandOver()
			return false
		}

		left := votersWithout(seats, seat)
		if answer := n.countAnswering(ctx, left); seat.Votes && answer <= len(left)/2 {
			n.logVoteKept(seat, "cannot remove a voting broker yet: without it, a majority of the brokers would not "+
				"be reachable",
				len(left), answer)
			continue
		}

		err := n.raft.RemoveServer(seat.ID(), 0, enqueueTimeout).Error()
		n.logChange(seat, err, "a broker was removed from the cluster", "cannot remove a broker from the cluster")
		return true
	}
	return false
}

// votersWithout returns the members that vote, except one.
func votersWithout(seats []transport.Seat, but transport.Seat) []transport.Seat {
	return lists.Drop(seats, func(s transport.Seat) bool { return s == but || !s.Votes })
}

// logChange logs that raft's configuration was changed, or that it was not. The leader tries a failed change again.
func (n *Node) logChange(seat transport.Seat, err error, done, failed string) {
	if err != nil {
		n.log.Error(failed, "broker", seat.Name, "disk", seat.Disk, "error", err)
		return
	}
	n.log.Warn(done, "broker", seat.Name, "disk", seat.Disk)
}

// logVoteKept logs why a voter cannot be removed yet, or a non-voter cannot be promoted yet. It logs at most once a
// minute for each broker.
func (n *Node) logVoteKept(seat transport.Seat, what string, votes, answer int) {
	if n.admission.MayLog("vote", seat.Name) {
		n.log.Error(what, "broker", seat.Name, "disk", seat.Disk, "voters", votes, "reachable", answer)
	}
}

// addMember adds a member without a vote.
func (n *Node) addMember(seat transport.Seat) bool {
	err := n.raft.AddNonvoter(seat.ID(), raft.ServerAddress(seat.Name), 0, enqueueTimeout).Error()
	n.logChange(seat, err, "a broker was added to the cluster", "cannot add a broker to the cluster")
	return true
}

// giveVote promotes one of the non-voting members in rise to voter, if that is safe.
//
// The member must have reported twice in a row that it has caught up. It must also have stored the raft entry that
// added it, or it would refuse to vote. Finally, a majority of the voters, counting the new one, must be reachable.
func (n *Node) giveVote(ctx context.Context, rise, seats []transport.Seat) bool {
	for _, seat := range rise {
		if !n.hasCaughtUp(ctx, seat) {
			delete(n.caughtUp, seat)
			continue
		}

		last, again := n.caughtUp[seat]
		if !again {
			n.caughtUp[seat] = n.raft.LastIndex()
		}
		if !again || !n.transport.HasStored(seat.ID(), n.foundedTerm, last) {
			continue
		}

		then := append(votersWithout(seats, seat), seat)
		if answer := n.countAnswering(ctx, then); answer <= len(then)/2 {
			n.logVoteKept(seat, "cannot promote a broker to voter yet: a majority of the resulting voters would not "+
				"be reachable",
				len(then), answer)
			continue
		}

		err := n.raft.AddVoter(seat.ID(), raft.ServerAddress(seat.Name), 0, enqueueTimeout).Error()
		n.logChange(seat, err, "a broker was promoted to voter", "cannot promote a broker to voter")
		return true
	}
	return true
}

// hasCaughtUp asks a member how many events it has.
func (n *Node) hasCaughtUp(ctx context.Context, seat transport.Seat) bool {
	status, err := n.askStatus(ctx, seat.Name)
	var own uint64
	err = errors.Join(err, n.machine.read(func(state *fsm.State) { own = state.Index() }))
	return err == nil && status.Disk == seat.Disk && status.Events+withinReach >= own
}

// countAnswering returns how many of these members answer now. This broker counts as one.
func (n *Node) countAnswering(ctx context.Context, seats []transport.Seat) int {
	answers := make([]bool, len(seats))
	var asked sync.WaitGroup
	for i, seat := range seats {
		asked.Go(func() {
			_, err := n.askStatus(ctx, seat.Name)
			answers[i] = err == nil
		})
	}
	asked.Wait()

	count := 0
	for _, answered := range answers {
		if answered {
			count++
		}
	}
	return count
}

// askStatus asks a broker for its status, and learns the policies that it sends.
func (n *Node) askStatus(ctx context.Context, name statement.BrokerName) (transport.Status, error) {
	if name == n.name {
		return n.Status(), nil
	}
	if n.peers == nil {
		return transport.Status{}, errors.New("this broker has no peers")
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	status, err := n.peers.Status(ctx, name, n.policies.newest().Ref().Revision)
	if err == nil {
		_ = n.policies.learnFromPeer(status.Policies) // policies without the stewards' signatures are ignored
	}
	return status, err
}
