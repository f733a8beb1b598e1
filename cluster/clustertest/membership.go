package clustertest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/clustertest/network"
	"pim-ssh/cluster/storage"
	"pim-ssh/cluster/transport"
)

// memberTimeout is how long the simulated operators wait for a membership change.
const memberTimeout = 2 * time.Minute

// listLastBroker publishes a policy revision that lists the spare broker, so that it can join later.
func (r *Run) listLastBroker(ctx context.Context) error {
	proof := r.cluster.listingPolicy(r.cluster.Names[len(r.cluster.Names)-1])
	if err := r.submitUntilAnswered(ctx, proof); err != nil {
		return fmt.Errorf("policy 2: %w", err)
	}
	r.deployment().AdoptPolicy(proof)
	return nil
}

// submitUntilAnswered sends a signed message to each broker in turn until one answers. A refusal is returned as an error.
func (r *Run) submitUntilAnswered(ctx context.Context, proof statement.Proof) error {
	desk := &client{run: r, dice: newDice(r.Seed, streamEnd, 2)}
	members := r.cluster.Members()
	for at := 0; ; at++ {
		heard, err := desk.once(ctx, members[at%len(members)], proof)
		if err == nil && heard.kind == "" {
			return nil
		}
		if err == nil {
			return &broker.Error{Kind: heard.kind, Msg: heard.message}
		}
		if network.Sleep(ctx, 300*time.Millisecond) != nil {
			return fmt.Errorf("no broker answered: %w", err)
		}
	}
}

// changeMember adds or removes a broker as an operator. It bypasses the API server's check that the cluster can
// tolerate the change, so that risky changes are tested too.
//
// If the message is refused because of its timestamp, changeMember signs a new one. The first may have expired on the
// way, or have seemed to come from the future to a broker with a slow clock.
func (r *Run) changeMember(what statement.ClusterChange, b *Broker, disk statement.Disk, watching bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), memberTimeout)
	defer cancel()
	for {
		head := r.deployment().Head(statement.KindCluster, operator)
		head.Created = r.cluster.Now()
		head.NotAfter = head.Created + 3600
		proof := r.deployment().Sign(statement.Cluster{Head: head, Action: what, Broker: b.Name, Disk: disk,
			Watching: watching}, operator)
		err := r.propose(ctx, proof)
		r.note("cluster %s %s %.6s watching=%t: %v", what, b.Name, disk, watching, err)
		if kind := broker.KindOf(err); (kind != broker.Expired && kind != broker.Denied) ||
			network.Sleep(ctx, time.Second) != nil {
			return err
		}
	}
}

// propose submits a signed message directly to the leader's node, retrying until it is decided or ctx ends.
func (r *Run) propose(ctx context.Context, proof statement.Proof) error {
	command, err := fsm.CommandFor(proof, 0)
	if err != nil {
		return err
	}

	for {
		for _, name := range r.cluster.Members() {
			l := r.cluster.brokers[name].process()
			if l == nil || l.node.Leader() != name || r.cluster.Network.WaitUnfrozen(ctx, name) != nil {
				continue
			}
			limited, cancel := context.WithTimeout(ctx, callTimeout)
			_, err = l.node.Propose(limited, command)
			cancel()
			if told := broker.KindOf(err); !l.dead.Load() && (err == nil || (told != "" && told != broker.Unavailable)) {
				return err
			}
		}
		if network.Sleep(ctx, 300*time.Millisecond) != nil {
			return fmt.Errorf("no leader answered: %w", errors.Join(err, ctx.Err()))
		}
	}
}

// newEmptyDisk gives a broker an empty data directory, as `pim-brokerd quarantine` followed by `pim-brokerd join`
// would.
func (r *Run) newEmptyDisk(b *Broker) error {
	dir := r.cluster.newDir(b.Name)
	disk, err := storage.Join(storage.Options{Name: b.Name, Dir: dir, Now: b.now, Log: io.Discard},
		r.deployment().Chain.Proofs())
	b.mu.Lock()
	defer b.mu.Unlock()
	b.dir = dir
	b.joined = disk
	b.idleNow = false
	b.diskLost = false
	return err
}

// operate runs an operator's procedure in the background, unless another is in progress.
func (r *Run) operate(do func() error) {
	if !r.operating.TryLock() {
		return
	}
	r.procedures.Go(func() {
		defer r.operating.Unlock()
		if err := do(); err != nil {
			r.cluster.fail("an operator's procedure failed: %v", err)
		}
	})
}

// addOrRemove adds the spare broker to the cluster, or removes it if it is a member.
func (r *Run) addOrRemove(_ context.Context, d *dice) {
	b := r.cluster.brokers[r.cluster.Names[len(r.cluster.Names)-1]]
	watching := d.IntN(2) == 0
	promoted := d.IntN(2) == 0
	r.operate(func() error {
		if !b.idle() {
			return r.removeBroker(b)
		}

		if err := r.newEmptyDisk(b); err != nil {
			return err
		}
		r.start(b)
		if err := r.changeMember(statement.AddBroker, b, b.joined, watching); err != nil || !watching || !promoted {
			return err
		}
		return r.changeMember(statement.AddBroker, b, b.joined, false)
	})
}

// removeBroker removes a broker from the cluster as an operator, and then stops it.
func (r *Run) removeBroker(b *Broker) error {
	if err := r.changeMember(statement.RemoveBroker, b, b.joined, false); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(context.Background(), memberTimeout)
	defer cancel()
	for !r.released(b) && !r.canLose(b) { // keep it running while the others need its vote for a majority
		if network.Sleep(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("%s, removed, is still a member after %s", b.Name, memberTimeout)
		}
	}

	b.mu.Lock()
	b.idleNow = true
	b.mu.Unlock()
	b.Kill(false)
	return nil
}

// released reports whether every other broker is running and knows that b is no longer a member.
func (r *Run) released(b *Broker) bool {
	for _, name := range r.cluster.Members() {
		l := r.cluster.brokers[name].process()
		if name != b.Name && (l == nil || slices.ContainsFunc(l.node.Seats(), func(s transport.Seat) bool {
			return s.Name == b.Name
		})) {
			return false
		}
	}
	return true
}

// canLose reports whether the cluster would survive the permanent loss of b: all other brokers are running, agree on
// the voters, and form a majority of them. A greater loss would cost the quorum and need a restore.
func (r *Run) canLose(b *Broker) bool {
	var votes []transport.Seat
	for _, name := range r.cluster.Members() {
		l := r.cluster.brokers[name].process()
		if l == nil && name != b.Name {
			return false
		}
		if l == nil {
			continue
		}
		mine := slices.DeleteFunc(l.node.Seats(), func(s transport.Seat) bool { return !s.Votes })
		slices.SortFunc(mine, func(x, y transport.Seat) int { return strings.Compare(string(x.Name), string(y.Name)) })
		if votes != nil && !slices.Equal(mine, votes) {
			return false
		}
		votes = mine
	}

	can := majority(votes, func(s transport.Seat) bool {
		other := r.cluster.brokers[s.Name]
		return other != b && !other.idle() && s.Disk == other.disk()
	})
	if can {
		r.note("%s may be lost: %v vote", b.Name, votes)
	}
	return can
}

// majority reports whether the predicate is true for more than half of the voters. The total includes voters that were
// removed or have lost their disk, for as long as they are in raft's configuration.
func majority(votes []transport.Seat, there func(transport.Seat) bool) bool {
	n := 0
	for _, s := range votes {
		if there(s) {
			n++
		}
	}
	return 2*n > len(votes)
}

// replaceDisk simulates the loss of a broker's disk. The broker then rejoins the cluster with an empty one.
func (r *Run) replaceDisk(_ context.Context, d *dice) {
	b := r.anyBroker(d)
	r.operate(func() error {
		// Skip a broker that the cluster cannot afford to lose, or that is already removed (idle). anyBroker can return
		// a removed broker if the others still regard it as their leader.
		if b.idle() || !r.canLose(b) {
			return nil
		}
		r.note("%s loses its disk", b.Name)
		b.mu.Lock()
		b.diskLost = true
		b.mu.Unlock()
		b.Kill(false)
		return r.rejoin(b)
	})
}

// rejoin restarts a broker on an empty disk, and has an operator replace its old membership with the new one.
func (r *Run) rejoin(b *Broker) error {
	old := b.joined
	if err := r.newEmptyDisk(b); err != nil {
		return err
	}
	r.start(b)
	if err := r.changeMember(statement.RemoveBroker, b, old, false); err != nil {
		return err
	}
	return r.changeMember(statement.AddBroker, b, b.joined, false)
}

// diskFails makes a broker's writes fail with I/O errors. The broker stops, refuses to use that disk again, and rejoins
// with an empty one.
func (r *Run) diskFails(_ context.Context, d *dice) {
	r.failDisk(r.anyBroker(d), 10*time.Millisecond+d.upTo(300*time.Millisecond), diskFaults{fails: syscall.EIO})
}

func (r *Run) failDisk(b *Broker, long time.Duration, failure diskFaults) {
	r.operate(func() error {
		// Skip a broker that the cluster cannot afford to lose, or that is already removed (idle). anyBroker can return
		// a removed broker if the others still regard it as their leader.
		if b.idle() || !r.canLose(b) {
			return nil
		}

		r.note("%s: input/output errors for %s", b.Name, long)
		b.mu.Lock()
		b.diskLost = true
		b.mu.Unlock()
		b.setDiskFaults(failure)
		time.Sleep(long)
		b.setDiskFaults(diskFaults{})

		b.mu.Lock()
		b.diskLost = false
		down := b.running == nil
		b.mu.Unlock()
		if !down {
			return nil // the broker wrote nothing during the fault
		}

		err := b.Start()
		if errors.Is(err, storage.ErrDamaged) {
			r.note("%s: %v", b.Name, err)
			return r.rejoin(b)
		}
		return err // the restart succeeds if the broker was stopped by another fault, and not by the I/O errors
	})
}

// disk returns the disk ID with which an operator added the broker, or "" for a founding broker.
func (b *Broker) disk() statement.Disk {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.joined
}
