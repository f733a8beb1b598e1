package clustertest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	randv2 "math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/server"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster"
	"pim-ssh/cluster/clustertest/network"
	"pim-ssh/cluster/storage"
	"pim-ssh/cluster/transport"
)

const (
	sweepEvery = 2 * time.Second // as pim-brokerd does
	// closeDelay is the wait before a killed node is closed. It is long enough for all of the node's pending cluster
	// calls to time out.
	closeDelay   = 10 * time.Second
	closeTimeout = 60 * time.Second // longer than any timeout that a closing node waits for
)

// Setup configures a simulated cluster.
type Setup struct {
	Snapshots uint64      // raft takes a snapshot after this many commands; 0 means as in production
	Trailing  uint64      // commands that raft keeps after a snapshot
	Bug       InjectedBug // a deliberate bug that the checks should find
	Rewrites  bool        // always remove old events from events.db by rewriting the whole file
	Spares    int         // extra brokers that can join later; one such broker is always created

	// Keep is how old events must be before they may be archived, or 0 to disable archiving. It goes into the first
	// policy, because a later revision that set it would take effect only after a week.
	Keep statement.Seconds

	NoCommitTimer bool // disables raft's timer that tells followers of a commit when no further entry is sent
	// CheckRaft checks raft's invariants during the test. Leave it off if the test restarts a broker on an outdated
	// disk, which breaks them.
	CheckRaft bool

	// Live receives the journal and the history as they are written, so that they survive a crash of the test. It may
	// be nil.
	Live io.Writer
	// Tune changes how a broker runs raft. It may be nil.
	Tune func(statement.BrokerName, *raft.Config)
	// Peers wraps each broker's calls to the other brokers. It may be nil.
	Peers func(transport.Peers) transport.Peers
}

// Cluster is a simulated cluster of brokers that runs in a testing/synctest bubble.
type Cluster struct {
	Deployment *brokertest.Deployment
	Names      []statement.BrokerName
	Network    *network.Network
	shape      Setup
	root       string
	brokers    map[statement.BrokerName]*Broker
	closing    sync.WaitGroup
	log        *journal
	invariants *invariants

	mu          sync.Mutex        // guards the fields below
	clockShift  statement.Seconds // offset of the simulation's true time from the synctest clock
	latestClock statement.Time    // the latest time that any broker's clock has shown
	dirs        int
	failures    []string // errors that no injected fault explains
	drops       []drop
	reached     map[string]int // how often each rare case was reached
}

// Broker is one simulated machine, with a disk, a clock and, while it is up, a process.
type Broker struct {
	cluster *Cluster
	Name    statement.BrokerName
	seed    uint64

	mu           sync.Mutex // guards the fields below
	dir          string
	running      *process       // nil while the broker is down
	idleNow      bool           // the broker has no disk yet, or was removed from the cluster
	diskLost     bool           // the disk has failed, so the broker is not restarted on it
	starting     bool           // a call to Start is in progress
	joined       statement.Disk // the disk ID that an operator added; empty for a founding broker
	clockAhead   statement.Seconds
	diskFaults   diskFaults
	stepFaults   map[storage.Step]stepFault
	exportBackAt time.Time
	death        *death
	hold         *hold
	kills        int
}

// New bootstraps and starts a cluster of count brokers named b1, b2 and so on. It also creates 1+shape.Spares brokers
// without a disk, which can join later.
func New(t testing.TB, count int, seed uint64, shape Setup) *Cluster {
	t.Helper()
	root, err := os.MkdirTemp(memoryDir(), "pim-chaos-")
	if err != nil {
		t.Fatal(err)
	}
	c := &Cluster{Network: network.NewNetwork(seed), shape: shape, root: root,
		brokers: map[statement.BrokerName]*Broker{}, log: &journal{live: shape.Live}, reached: map[string]int{}}
	c.log.note("the disks are in %s", root)
	c.invariants = newInvariants(c.fail)

	for n := range count + 1 + shape.Spares {
		c.Names = append(c.Names, statement.BrokerName(fmt.Sprintf("b%d", n+1)))
	}
	c.Deployment = brokertest.New(t, func(doc *policy.Document) {
		for _, name := range c.Names[1:count] {
			doc.Brokers[name] = policyBroker(t, name)
		}
		if shape.Keep > 0 {
			brokertest.WithArchive(doc)
			doc.Archive.Keep = shape.Keep
		}
	})

	for n, name := range c.Names { // create all brokers first, because a running one looks up the others
		c.brokers[name] = &Broker{cluster: c, Name: name, seed: seed<<8 + uint64(n), idleNow: n >= count,
			stepFaults: map[storage.Step]stepFault{}}
	}

	for _, name := range c.Names[:count] {
		b := c.brokers[name]
		b.dir = c.newDir(name)
		config := storage.Options{Name: name, Dir: b.dir, Now: b.now, Log: io.Discard}
		if err := storage.Bootstrap(config, c.Deployment.Chain.Proofs()); err != nil {
			t.Fatal(err)
		}
		if err := b.Start(); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

// memoryDir returns a directory on an in-memory file system, or "" if there is none. The tests need no real disk,
// because they simulate what a disk holds after a crash (see crashimage.go).
func memoryDir() string {
	if info, err := os.Stat("/dev/shm"); err == nil && info.IsDir() {
		return "/dev/shm"
	}
	return ""
}

func newKey(t testing.TB) statement.Key {
	key, err := statement.KeyOf(brokertest.Key(t).PublicKey())
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// newDir creates an empty data directory for a broker, and returns its path.
func (c *Cluster) newDir(name statement.BrokerName) string {
	c.mu.Lock()
	c.dirs++
	dir := filepath.Join(c.root, fmt.Sprintf("%s-%d", name, c.dirs))
	c.mu.Unlock()
	if err := os.Mkdir(dir, 0o700); err != nil {
		panic(err)
	}
	return dir
}

// Members returns the brokers that have a disk and have not been removed, whether or not they are running.
func (c *Cluster) Members() []statement.BrokerName {
	return slices.DeleteFunc(slices.Clone(c.Names), func(name statement.BrokerName) bool {
		return c.brokers[name].idle()
	})
}

// listingPolicy returns a signed policy revision that adds the named broker.
func (c *Cluster) listingPolicy(name statement.BrokerName) statement.Proof {
	doc := c.Deployment.NextPolicy(func(doc *policy.Document) {
		doc.Brokers = maps.Clone(doc.Brokers)
		doc.Brokers[name] = policyBroker(c.Deployment.T, name)
	})
	return c.Deployment.SignPolicy(doc, operator)
}

// policyBroker returns a broker's policy entry, with new keys.
func policyBroker(t testing.TB, name statement.BrokerName) policy.Broker {
	return policy.Broker{Address: string(name) + ":7443", Identity: newKey(t), CA: newKey(t), Log: newKey(t)}
}

// Now returns the simulation's true time, which users and hosts go by. A broker's clock may differ.
func (c *Cluster) Now() statement.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return statement.TimeOf(time.Now()).Add(c.clockShift)
}

// noteClock keeps track of the latest time that any broker's clock has shown.
func (c *Cluster) noteClock(at statement.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.latestClock = max(c.latestClock, at)
}

func (c *Cluster) latest() statement.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.latestClock
}

// Close stops every broker, waits for the goroutines of killed processes to end, and removes the data directories.
func (c *Cluster) Close() error {
	var running []*process
	for _, name := range c.Names {
		if l := c.brokers[name].process(); l != nil {
			l.disconnect()
			running = append(running, l)
		}
	}
	c.Network.CloseAll()

	all := make([]error, len(running))
	for i, l := range running {
		c.closing.Go(func() { all[i] = l.closeNode() })
	}
	c.closing.Wait()
	c.Network.CloseAll()
	return errors.Join(append(all, os.RemoveAll(c.root))...)
}

// fail records a test failure.
func (c *Cluster) fail(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failures = append(c.failures, fmt.Sprintf(format, args...))
}

// count records that the run reached a rare case.
func (c *Cluster) count(what string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reached[what]++
}

// now returns the time on the broker's own clock, which may be wrong.
func (b *Broker) now() statement.Time {
	b.mu.Lock()
	ahead := b.clockAhead
	b.mu.Unlock()
	return b.cluster.Now().Add(ahead)
}

func (b *Broker) idle() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.idleNow
}

func (b *Broker) process() *process {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.running
}

// process is one process of a broker, from its start until it is killed. The goroutines of a killed process keep running
// for a while: their messages are dropped, and they write to a disk that is not used again.
type process struct {
	broker   *Broker
	dir      string
	listener *network.Listener
	node     *cluster.Node
	edge     *server.Server
	ctx      context.Context // cancelled when the process stops or is killed
	cancel   context.CancelFunc
	dead     atomic.Bool
	dropping sync.WaitGroup
	raft     atomic.Pointer[raft.Raft] // set if raft's invariants are checked
	term     uint64                    // the highest raft term seen; guarded by invariants.mu
	unsynced [][]byte                  // recent copies of raft.db, to undo writes when the NoSync bug is injected
	random   *randv2.Rand
	mu       sync.Mutex // guards random and unsynced
}

// Start starts the broker's process on its current disk, unless it is already running or starting.
func (b *Broker) Start() error {
	b.mu.Lock()
	if b.starting || b.running != nil {
		b.mu.Unlock()
		return nil
	}
	b.starting = true
	b.mu.Unlock()
	err := b.startProcess()
	b.mu.Lock()
	b.starting = false
	b.mu.Unlock()
	return err
}

func (b *Broker) startProcess() error {
	l := &process{broker: b, dir: b.dir, listener: b.cluster.Network.Listen(b.Name),
		random: randv2.New(randv2.NewPCG(b.seed, uint64(b.kills)))}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	wire := transport.Network{Listener: l.listener, Dial: l.dial, Identify: peerName, Peers: l}
	if b.cluster.shape.Peers != nil {
		wire.Peers = b.cluster.shape.Peers(l)
	}

	node, err := cluster.Open(cluster.Config{Name: b.Name, Dir: l.dir, Log: b.cluster.log.of(b.Name), Now: b.now,
		Seams: l.seams(), Network: wire})
	if err != nil {
		l.cancel()
		return err
	}

	l.node = node
	l.edge = server.New(server.Config{Cluster: node, CA: b.cluster.Deployment.CA, AuditLog: noAuditLog, Now: b.now,
		Random: rand.Reader,
		Log:    slog.New(slog.NewTextHandler(b.cluster.log.of(b.Name), &slog.HandlerOptions{Level: slog.LevelError}))})
	l.dropping.Go(func() { node.DropArchived(l.ctx, l) })

	b.mu.Lock()
	b.running = l
	b.mu.Unlock()
	sweep := &server.Sweep{Cluster: node, Now: b.now, Every: sweepEvery,
		Log: slog.New(slog.DiscardHandler)}
	go sweep.Run(l.ctx)
	go func() { _ = l.edge.Serve(l.ctx, idleListener{done: l.ctx.Done()}) }() // its end stops the server's goroutines
	go l.watchdog()
	return nil
}

// idleListener accepts no connections, because the simulation calls a broker's handlers directly.
type idleListener struct {
	net.Listener
	done <-chan struct{}
}

// Accept waits until the broker's process ends.
func (l idleListener) Accept() (net.Conn, error) {
	<-l.done
	return nil, net.ErrClosed
}

// Close does nothing.
func (idleListener) Close() error { return nil }

func noAuditLog(string) ([]byte, error) { return nil, fs.ErrNotExist }

// watchdog ends the process when its node reports a fatal error, as pim-brokerd does.
func (l *process) watchdog() {
	select {
	case <-l.node.Failed():
		if !l.dead.Load() {
			l.broker.cluster.log.note("%s stops: %v", l.broker.Name, l.node.Err())
			l.broker.checkStop(l.node.Err())
			l.kill(false, nil)
		}
	case <-l.ctx.Done():
	}
}

// checkStop reports a broker that stopped although its disk had no injected fault.
func (b *Broker) checkStop(why error) {
	b.mu.Lock()
	injected := b.diskFaults.injected
	b.diskFaults.injected = false
	b.mu.Unlock()
	if !injected {
		b.cluster.fail("%s stopped by itself: %v", b.Name, why)
	}
}

func (l *process) seams() cluster.Seams {
	s := cluster.Seams{Write: l.write, Pass: l.delay, Tune: func(c *raft.Config) {
		if l.broker.cluster.shape.NoCommitTimer {
			c.CommitTimeout = time.Hour
		}
		if l.broker.cluster.shape.Snapshots > 0 {
			c.SnapshotThreshold = l.broker.cluster.shape.Snapshots
			c.SnapshotInterval = 2 * time.Second
			c.TrailingLogs = l.broker.cluster.shape.Trailing
		}
		if tune := l.broker.cluster.shape.Tune; tune != nil {
			tune(l.broker.Name, c)
		}
	}}

	s.Events = storage.Hooks{Before: l.step, AlwaysRewrite: l.broker.cluster.shape.Rewrites, Allocate: allocateNothing}
	if l.broker.cluster.shape.CheckRaft {
		s.NewRaft = l.newCheckedRaft
	}
	l.broker.cluster.shape.Bug.apply(&s, l.dir)
	return s
}

// kill crashes the process now. The broker will restart on a copy of its disk, which the optional image callback can
// alter first. If silent is set, the other brokers do not see its connections close.
func (l *process) kill(silent bool, image func(dir string)) {
	b := l.broker
	if l.dead.Swap(true) {
		return
	}

	b.cluster.Network.Disconnect(b.Name, silent)
	l.disconnect()
	next := b.cluster.newDir(b.Name)
	copyLiveDir(l.dir, next)
	l.dropUnsynced(next)
	if image != nil {
		image(next)
	}

	b.mu.Lock()
	// Hold the lock until the cleanup goroutine is registered. Otherwise Cluster.Close could miss a process that is no
	// longer running but not yet being closed.
	defer b.mu.Unlock()
	b.dir = next
	b.running = nil
	b.death = nil
	b.kills++
	b.cluster.closing.Go(func() {
		if err := l.closeNode(); err != nil {
			b.cluster.log.note("closing %s: %v", b.Name, err)
		}
	})
}

// disconnect marks the process as dead, cancels its context and closes its listener.
func (l *process) disconnect() {
	l.dead.Store(true)
	l.cancel()
	l.listener.Close()
}

// closeNode closes the node of a killed process. It first waits for the node's pending calls to time out.
func (l *process) closeNode() error {
	time.Sleep(closeDelay)
	closed := make(chan error, 1)
	go func() { closed <- l.node.Close() }()
	var err error
	select {
	case err = <-closed:
	case <-time.After(closeTimeout):
		l.broker.cluster.fail("%s does not close within %s", l.broker.Name, closeTimeout)
	}
	if l.broker.process() != l {
		err = errors.Join(err, os.RemoveAll(l.dir))
	}
	return err
}

// Kill simulates kill -9 or, if silent is set, a power failure.
func (b *Broker) Kill(silent bool) {
	if l := b.process(); l != nil {
		l.kill(silent, nil)
	}
}

// logTime returns the time of the newest event that this broker has applied.
func (l *process) logTime() (now statement.Time) {
	_ = l.node.ReadStale(func(s *fsm.State) { now = s.Now() }) // 0 if the node has failed
	return now
}

// Up reports whether the broker is running.
func (b *Broker) Up() bool { return b.process() != nil }

// index returns a broker's event count from a linearizable read, or 0 if the read fails.
func (c *Cluster) index(b *Broker) (index uint64) {
	if l := b.process(); l != nil {
		_ = l.node.ReadLinearizable(context.Background(), func(s *fsm.State) { index = s.Index() })
	}
	return index
}

// majorityLeader returns the broker that a majority of the members regard as the leader, or "".
func (c *Cluster) majorityLeader() statement.BrokerName {
	votes := map[statement.BrokerName]int{}
	for _, name := range c.Names {
		if l := c.brokers[name].process(); l != nil {
			votes[l.node.Leader()]++
		}
	}
	for name, n := range votes {
		if name != "" && 2*n > len(c.Members()) {
			return name
		}
	}
	return ""
}
