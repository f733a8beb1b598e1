package clustertest

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster"
	"pim-ssh/cluster/clustertest/network"
	"pim-ssh/cluster/storage"
)

// This file has the steps with which scripted tests drive a cluster. A step that cannot be completed fails the test.

const (
	stepTimeout = time.Minute // of virtual time
	pollEvery   = 10 * time.Millisecond
)

// WithCluster calls play in a synctest bubble, with a cluster of count brokers that are all ready.
func WithCluster(t *testing.T, count int, shape Setup, play func(*testing.T, *Cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := New(t, count, 1, shape)
		t.Cleanup(func() { c.end(t) })
		c.Ready(c.Members()...)
		play(t, c)
	})
}

// end stops every broker and reports the failures that the cluster recorded.
func (c *Cluster) end(t *testing.T) {
	for _, name := range c.Names {
		c.Stop(name)
	}
	if err := c.Close(); err != nil {
		t.Error(err)
	}
	for _, wrong := range c.failures {
		t.Error(wrong)
	}
	if t.Failed() {
		t.Log(c.log.all.String())
	}
}

// Node returns the named broker's cluster.Node, or nil if the broker is not running.
func (c *Cluster) Node(name statement.BrokerName) *cluster.Node {
	if l := c.brokers[name].process(); l != nil {
		return l.node
	}
	return nil
}

// Start starts the named brokers on their current disks.
func (c *Cluster) Start(names ...statement.BrokerName) {
	c.Deployment.T.Helper()
	for _, name := range names {
		if err := c.brokers[name].Start(); err != nil {
			c.Deployment.T.Fatalf("starting %s: %v", name, err)
		}
	}
}

// Stop shuts brokers down cleanly and keeps their disks.
func (c *Cluster) Stop(names ...statement.BrokerName) {
	c.Deployment.T.Helper()
	for _, name := range names {
		if err := c.brokers[name].stop(); err != nil {
			c.Deployment.T.Errorf("stopping %s: %v", name, err)
		}
	}
}

func (b *Broker) stop() error {
	l := b.process()
	if l == nil {
		return nil
	}
	b.mu.Lock()
	b.running = nil
	b.mu.Unlock()
	l.cancel()
	l.dropping.Wait()
	err := l.node.Close()
	l.disconnect()
	b.cluster.Network.Reset(b.Name)
	return err
}

// Disk returns the path of a broker's data directory.
func (c *Cluster) Disk(name statement.BrokerName) string { return c.brokers[name].dir }

// SetDisk changes the data directory of a stopped broker.
func (c *Cluster) SetDisk(name statement.BrokerName, dir string) {
	b := c.brokers[name]
	b.mu.Lock()
	defer b.mu.Unlock()
	b.dir = dir
	b.idleNow = false
}

// NewDisk gives a stopped broker a new, empty data directory, and calls prepare to initialise it.
func (c *Cluster) NewDisk(name statement.BrokerName, prepare func(storage.Options) error) {
	c.Deployment.T.Helper()
	dir := c.newDir(name)
	if err := prepare(storage.Options{Name: name, Dir: dir, Now: c.brokers[name].now, Log: io.Discard}); err != nil {
		c.Deployment.T.Fatalf("preparing a new disk for %s: %v", name, err)
	}
	c.SetDisk(name, dir)
}

// Join starts a broker on an empty disk. It becomes a member once ChangeMember adds it.
func (c *Cluster) Join(name statement.BrokerName) (disk statement.Disk) {
	c.Deployment.T.Helper()
	c.NewDisk(name, func(config storage.Options) (err error) {
		disk, err = storage.Join(config, c.Deployment.Chain.Proofs())
		return err
	})
	c.Start(name)
	return disk
}

// Isolate cuts a broker off from all other brokers, and closes its connections.
func (c *Cluster) Isolate(name statement.BrokerName) { c.setAlone(name, true) }

// Heal reconnects a broker after Isolate.
func (c *Cluster) Heal(name statement.BrokerName) { c.setAlone(name, false) }

func (c *Cluster) setAlone(name statement.BrokerName, alone bool) {
	for _, other := range c.Names {
		c.Network.Set(name, other, network.LinkState{Cut: alone})
		c.Network.Set(other, name, network.LinkState{Cut: alone})
	}
	if alone {
		c.Network.Reset(name)
	}
}

// SetClock sets the brokers' clocks ahead of the true time by the given offset.
func (c *Cluster) SetClock(ahead statement.Seconds, names ...statement.BrokerName) {
	for _, name := range names {
		b := c.brokers[name]
		b.mu.Lock()
		b.clockAhead = ahead
		b.mu.Unlock()
	}
}

// Logged reports whether a broker has logged a line that contains words.
func (c *Cluster) Logged(name statement.BrokerName, words string) bool {
	return c.log.contains(name, words)
}

// WaitFor polls until holds returns true, and fails the test after stepTimeout.
func (c *Cluster) WaitFor(what string, holds func() bool) {
	c.Deployment.T.Helper()
	for end := time.Now().Add(stepTimeout); !holds(); _ = network.Sleep(context.Background(), pollEvery) {
		if time.Now().After(end) {
			c.Deployment.T.Fatalf("timed out after %s of virtual time, waiting for: %s", stepTimeout, what)
		}
	}
}

// Pass advances the virtual clock by d. It returns after all timers that are due meanwhile have fired.
func (c *Cluster) Pass(d time.Duration) { time.Sleep(d) }

// Ready waits until each of the named brokers can serve linearizable reads.
func (c *Cluster) Ready(names ...statement.BrokerName) {
	c.Deployment.T.Helper()
	for _, name := range names {
		ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
		err := c.Node(name).Ready(ctx)
		cancel()
		if err != nil {
			c.Deployment.T.Fatalf("waiting until %s is ready: %v", name, err)
		}
	}
}

// Leader waits until there is a leader, and returns its name. It ignores a broker that the test has isolated from the
// network.
func (c *Cluster) Leader() (leader statement.BrokerName) {
	c.Deployment.T.Helper()
	c.WaitFor("a leader", func() bool {
		for _, name := range c.Members() {
			if node := c.Node(name); node != nil && node.Leader() == name && !c.Network.State(name, name).Cut {
				leader = name
				return true
			}
		}
		return false
	})
	return leader
}

// Followers waits until there is a leader, and returns all other members.
func (c *Cluster) Followers() []statement.BrokerName {
	c.Deployment.T.Helper()
	leader := c.Leader()
	return slices.DeleteFunc(c.Members(), func(name statement.BrokerName) bool { return name == leader })
}

// Propose adds exactly one event to the audit log. It sends a request to a broker, which refuses it because no host is
// enrolled.
func (c *Cluster) Propose(at statement.BrokerName) error {
	c.Deployment.T.Helper()
	return c.proposeAt(at, c.Deployment.SignRequest("alice", "web-deploy", "web1", 60, c.Deployment.Keys["alice"], nil))
}

func (c *Cluster) proposeAt(at statement.BrokerName, proof statement.Proof) error {
	c.Deployment.T.Helper()
	command, err := fsm.CommandFor(proof, 0)
	if err != nil {
		c.Deployment.T.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	_, err = c.Node(at).Propose(ctx, command)
	return err
}

// File adds an event to the audit log, by submitting a dummy request to the given broker. If the outcome is unknown, it
// tries again with a new request, as a user would.
func (c *Cluster) File(at statement.BrokerName) {
	c.Deployment.T.Helper()
	c.WaitFor("an event at "+string(at), func() bool {
		err := c.Propose(at)
		if kind := broker.KindOf(err); errors.Is(err, fsm.ErrNotLeader) || (kind != broker.Missing &&
			kind != broker.Unavailable) {
			c.Deployment.T.Fatalf("submitting a dummy request to %s: %v", at, err)
		}
		return broker.KindOf(err) == broker.Missing
	})
}

// FileAnywhere logs one event through the current leader.
func (c *Cluster) FileAnywhere() {
	c.Deployment.T.Helper()
	c.WaitFor("an event", func() bool { return broker.KindOf(c.Propose(c.Leader())) == broker.Missing })
}

// Decide submits a signed message to the current leader, and fails the test if it is refused.
func (c *Cluster) Decide(proof statement.Proof) {
	c.Deployment.T.Helper()
	var err error
	c.WaitFor("a decision", func() bool {
		err = c.proposeAt(c.Leader(), proof)
		return broker.KindOf(err) != broker.Unavailable
	})
	if err != nil {
		c.Deployment.T.Fatal(err)
	}
}

// ListInPolicy publishes a policy revision that adds the named broker. Before that, it adds one dummy event to the
// audit log.
func (c *Cluster) ListInPolicy(name statement.BrokerName) {
	c.Deployment.T.Helper()
	c.FileAnywhere()
	proof := c.listingPolicy(name)
	c.Decide(proof)
	c.Deployment.AdoptPolicy(proof)
}

// ChangeMember submits an operator's signed membership change.
func (c *Cluster) ChangeMember(what statement.ClusterChange, name statement.BrokerName, disk statement.Disk,
	watching bool) {
	c.Deployment.T.Helper()
	c.Decide(c.Deployment.Sign(statement.Cluster{Head: c.Deployment.Head(statement.KindCluster, operator), Action: what,
		Broker: name, Disk: disk,
		Watching: watching}, operator))
}

// WaitForMembers waits until the leader's raft configuration has exactly these members. Each is written as NAME or
// NAME/DISK, with a leading ? for a non-voter.
func (c *Cluster) WaitForMembers(want ...string) {
	c.Deployment.T.Helper()
	slices.Sort(want)
	c.WaitFor("members "+strings.Join(want, " "), func() bool {
		var have []string
		for _, seat := range c.Node(c.Leader()).Seats() {
			mark := map[bool]string{true: "", false: "?"}[seat.Votes]
			have = append(have, mark+MemberID(seat.Name, seat.Disk))
		}
		slices.Sort(have)
		return slices.Equal(have, want)
	})
}

// MemberID formats a broker and its disk for WaitForMembers.
func MemberID(name statement.BrokerName, disk statement.Disk) string {
	if disk == "" {
		return string(name)
	}
	return string(name) + "/" + string(disk)
}

// State returns the digest and the event count of a broker's state.
func (c *Cluster) State(at statement.BrokerName) (digest statement.Hash, index uint64) {
	c.Deployment.T.Helper()
	c.View(at, func(s *fsm.State) {
		digest = s.Digest()
		index = s.Index()
	})
	return digest, index
}

// View calls look with a broker's state, in a linearizable read.
func (c *Cluster) View(at statement.BrokerName, look func(*fsm.State)) {
	c.Deployment.T.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	if err := c.Node(at).ReadLinearizable(ctx, look); err != nil {
		c.Deployment.T.Fatalf("reading the state of %s: %v", at, err)
	}
}

// Events returns all events that a broker has not dropped.
func (c *Cluster) Events(at statement.BrokerName) [][]byte {
	c.Deployment.T.Helper()
	leaves, _, err := c.Node(at).Events(c.Node(at).First(), 1<<20)
	if err != nil {
		c.Deployment.T.Fatalf("reading the events of %s: %v", at, err)
	}
	return leaves
}

// CheckAgreement checks that every running broker has the same state and number of events as the leader.
func (c *Cluster) CheckAgreement() {
	c.Deployment.T.Helper()
	digest, index := c.State(c.Leader())
	for _, name := range c.Members() {
		if c.Node(name) == nil {
			continue
		}
		c.Ready(name)
		if mine, at := c.State(name); mine != digest || at != index {
			c.Deployment.T.Errorf("%s has %d events, digest %s; the leader %d, %s", name, at, mine, index, digest)
		}
		if held := c.Node(name).First() + uint64(len(c.Events(name))); held != index {
			c.Deployment.T.Errorf("%s holds %d events of %d", name, held, index)
		}
	}
}

// DialAs returns a function that dials other brokers as the named broker, which must be running.
func (c *Cluster) DialAs(name statement.BrokerName) func(context.Context, statement.BrokerName) (net.Conn, error) {
	return c.brokers[name].process().dial
}

// Kill crashes a broker's process immediately, as kill -9 would, even in the middle of a write.
func (c *Cluster) Kill(name statement.BrokerName) { c.brokers[name].Kill(false) }

// TakeFailures returns the failures recorded so far, one per line, and clears them so that they do not fail the test.
func (c *Cluster) TakeFailures() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	taken := strings.Join(c.failures, "\n")
	c.failures = nil
	return taken
}
