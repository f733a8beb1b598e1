package clustertest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/clustertest/network"
)

// Options configure a chaos run.
type Options struct {
	Brokers   int           // default 3
	FaultTime time.Duration // how long faults are injected, in virtual time; default 40 s
	Pause     time.Duration // roughly the time between two actions of one user; default 1.5 s
	Faults    []string      // names of the faults to inject; nil means all
	// Restore, if positive, makes the run restore the cluster from a backup, and then inject faults for this long. If
	// it is 0, the seed decides: one run in five does a restore, followed by 15 s of faults.
	Restore time.Duration
	// Keep is how old events must be before they may be archived, or -1 to disable archiving. If it is 0, the seed
	// decides, and half of the runs archive events.
	Keep  statement.Seconds
	Shape Setup
}

// How long a run waits for the cluster while no faults are injected.
const (
	settleTimeout = 45 * time.Second // time for all brokers to recover from the faults and reach the same state
	startTimeout  = 20 * time.Second
)

// Run is the chaos test of one seed: a cluster, users, hosts and faults. It has one epoch, or two with a restore from
// backup between them. Call Failures outside the synctest bubble to check the result.
type Run struct {
	Seed    uint64
	options Options
	cluster *Cluster
	hosts   []*host
	faults  map[string]int

	operating  sync.Mutex // ensures that only one membership change or disk-destroying fault runs at a time
	procedures sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	*epoch             // the current epoch; replaced only while no other goroutine uses it
	epochs  []*epoch
	failure string // why the run ended early, if it did
}

// epoch holds what was recorded in one part of a run: before the restore from backup, or after it.
type epoch struct {
	number       uint64
	history      *History
	board        *board
	unanswered   []unanswered
	starts       []start
	final        []finalState
	freshHosts   []freshHost
	archive      archive
	drops        []drop
	resumed      []resumedHost
	reported     []*Op    // hosts' report batches that a broker acknowledged
	restoredFrom [][]byte // the backup's events, if the epoch began with a restore
}

// beginEpoch starts a new epoch with an empty history. kept holds the restored events, or is nil for the first epoch.
func (r *Run) beginEpoch(kept [][]byte) {
	r.epoch = &epoch{number: uint64(len(r.epochs)), history: &History{cluster: r.cluster}, board: &board{},
		restoredFrom: kept}
	r.epochs = append(r.epochs, r.epoch)
	r.history.clock(0, 0)
}

// unanswered is a signed message whose sender never learned the outcome.
type unanswered struct {
	op    *Op
	proof statement.Proof
}

// finalState is one broker's state and audit log at the end of an epoch.
type finalState struct {
	name   statement.BrokerName
	from   *carryover.Snapshot
	leaves [][]byte // the whole audit log: the archived events, followed by those that the broker still holds
	index  uint64
	now    statement.Time
	digest statement.Hash
}

// freshHost lists the grants that a host with no saved state accepts after reading one broker's stream.
type freshHost struct {
	host  statement.HostName
	by    statement.BrokerName
	at    statement.Time
	stems []broker.Stem
}

// Play runs one seed. It must be called inside a bubble of testing/synctest.
func Play(t testing.TB, seed uint64, options Options) *Run {
	t.Helper()
	options = options.withDefaults(seed)
	r := &Run{Seed: seed, options: options, faults: map[string]int{}}
	r.cluster = New(t, options.Brokers, seed, options.Shape)
	r.cluster.log.note("options %+v", options)
	r.beginEpoch(nil)
	for name, tier := range map[statement.HostName]string{"db1": "db", "db2": "db", "web1": "web"} {
		r.hosts = append(r.hosts, r.machine(name, tier, seed))
	}
	r.failure = r.run()
	if err := r.cluster.Close(); err != nil {
		r.cluster.log.note("closing: %v", err)
	}
	return r
}

// withDefaults fills in the options that are not set, choosing some at random from the seed. For example, two runs in
// three take raft snapshots very often, and the rest use the production settings.
func (o Options) withDefaults(seed uint64) Options {
	random := newDice(seed, streamEnd, 1)
	o.Shape.CheckRaft = true
	if o.Brokers == 0 {
		o.Brokers = 3
	}
	if o.FaultTime == 0 {
		o.FaultTime = 40 * time.Second
	}
	if o.Pause == 0 {
		o.Pause = 1500 * time.Millisecond
	}

	if o.Shape.Snapshots == 0 && random.IntN(3) > 0 {
		o.Shape.Snapshots = 4 + random.Uint64N(40)
		o.Shape.Trailing = random.Uint64N(20)
	}
	if o.Restore == 0 && random.IntN(5) == 0 {
		o.Restore = 15 * time.Second
	}
	if o.Keep == 0 && random.IntN(2) == 0 {
		o.Keep = 1 + statement.Seconds(random.IntN(8))
	}
	o.Shape.Keep = max(0, o.Keep)
	o.Shape.Rewrites = o.Shape.Rewrites || random.IntN(3) == 0
	return o
}

// allFaults returns the faults that apply with these options.
func (o Options) allFaults() []fault {
	if o.Keep > 0 {
		return slices.Concat(faults, dropFaults)
	}
	return faults
}

func (r *Run) deployment() *brokertest.Deployment { return r.cluster.Deployment }

// requestOf returns the request with this hash, if a user signed it in the current epoch.
func (r *Run) requestOf(hash statement.Hash) (statement.Request, bool) { return r.board.find(hash) }

// requestedInEarlierEpoch reports whether a user signed the request with this hash in an earlier epoch.
func (r *Run) requestedInEarlierEpoch(hash statement.Hash) bool {
	for _, c := range r.epochs[:r.number] {
		if _, known := c.board.find(hash); known {
			return true
		}
	}
	return false
}

func (r *Run) addStart(s start) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.starts = append(r.starts, s)
}

func (r *Run) addUnanswered(op *Op, proof statement.Proof) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unanswered = append(r.unanswered, unanswered{op, proof})
}

// run enrols the hosts and plays each epoch. It returns why the run ended early, or "" if it finished.
func (r *Run) run() string {
	begin, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	for _, h := range r.hosts {
		if err := h.enrol(begin); err != nil {
			return err.Error()
		}
	}
	if err := r.listLastBroker(begin); err != nil {
		return err.Error()
	}

	if r.options.Keep > 0 {
		// Start with about one bundle (256 events) of filler, because only whole bundles can be archived.
		r.burst(begin, 192+newDice(r.Seed, streamBursts, 0).IntN(256))
	}

	if short := r.runEpoch(r.options.FaultTime); short != "" || r.options.Restore <= 0 {
		return short
	}
	if err := r.restore(); err != nil {
		return fmt.Sprintf("restore: %v", err)
	}
	return r.runEpoch(r.options.Restore)
}

// runEpoch runs the users and hosts while it injects faults for the duration storm. It then heals the cluster and reads
// its final state. It returns why the epoch ended early, or "".
func (r *Run) runEpoch(storm time.Duration) string {
	ctx, stop := context.WithCancel(context.Background())
	var listening, working sync.WaitGroup
	for _, h := range r.hosts {
		listening.Go(func() { h.followBrokers(ctx) })
		listening.Go(func() { h.logins(ctx) })
	}
	for n, name := range r.cluster.Names {
		listening.Go(func() { r.readStates(ctx, name, uint64(n)) })
	}

	work, rest := context.WithCancel(ctx)
	for _, c := range r.users() {
		working.Go(func() { c.work(work) })
	}
	if r.options.Keep > 0 {
		for _, h := range r.hosts {
			working.Go(func() { h.reports(work) })
			working.Go(func() { r.missArchivedEvents(work, h) })
		}
	}

	r.injectFaults(ctx, storm)
	r.heal()
	_ = network.Sleep(ctx, 4*time.Second) // let the users work on the healed cluster for a while

	rest()
	working.Wait()
	short := r.settle(context.Background())
	stop()
	listening.Wait()

	r.history.close()
	r.drops = r.cluster.takeDrops()
	return short
}

// readStates reads a broker's state at random intervals until ctx ends, and adds each read to the history.
func (r *Run) readStates(ctx context.Context, name statement.BrokerName, n uint64) {
	d := newDice(r.Seed, streamReads+n, r.number)
	for network.Sleep(ctx, d.upTo(600*time.Millisecond)) == nil {
		if l := r.cluster.brokers[name].process(); l != nil {
			l.checkTerm()
			r.readState(ctx, l)
		}
	}
}

// readState does one linearizable read and adds it to the history. It reports whether the read succeeded.
func (r *Run) readState(ctx context.Context, l *process) bool {
	seen := stateRead{at: l.broker.Name}
	seen.call, seen.acknowledged = r.history.before()
	if l.broker.cluster.Network.WaitUnfrozen(ctx, l.broker.Name) != nil {
		return false
	}

	err := l.node.ReadLinearizable(ctx, func(s *fsm.State) {
		seen.index = s.Index()
		seen.now = s.Now()
		seen.digest = s.Digest()
	})
	if err != nil || l.dead.Load() || l.broker.cluster.Network.WaitUnfrozen(ctx, l.broker.Name) != nil {
		return false
	}
	r.history.addRead(seen)
	return true
}

// settle collects the results after the faults have ended. It waits until every broker responds, resends the signed
// messages that never got a response, and reads each broker's final state. It returns what went wrong, or "".
func (r *Run) settle(background context.Context) string {
	ctx, cancel := context.WithTimeout(background, settleTimeout)
	defer cancel()
	if err := r.waitForAnswers(); err != nil {
		return err.Error()
	}
	if err := r.waitForTidyDisks(ctx); err != nil {
		return err.Error()
	}

	desk := &client{run: r, dice: newDice(r.Seed, streamEnd, 0)}
	for _, l := range r.unanswered {
		if !desk.submit(ctx, l.op, l.proof) {
			return fmt.Sprintf("no broker of the healed cluster answers a resent message: %s", l.op)
		}
	}
	r.unanswered = nil

	for {
		r.final = nil
		for _, name := range r.cluster.Members() {
			if err := r.readFinal(ctx, name); err != nil {
				return fmt.Sprintf("%s: %v", name, err)
			}
		}
		if r.agreed() {
			break
		}
		// The brokers' event counts differ, which happens if an expiry was logged between our reads. Wait and read them
		// all again.
		if network.Sleep(ctx, 300*time.Millisecond) != nil {
			break
		}
	}

	r.probeFreshHosts(ctx)
	return ""
}

// agreed reports whether the final reads of all brokers saw the same number of events.
func (r *Run) agreed() bool {
	for _, e := range r.final {
		if e.index != r.final[0].index {
			return false
		}
	}
	return true
}

// readFinal adds one broker's state and events to r.final.
func (r *Run) readFinal(ctx context.Context, name statement.BrokerName) error {
	l := r.cluster.brokers[name].process()
	if l == nil {
		return network.ErrRefused
	}

	e := finalState{name: name}
	if err := l.node.ReadLinearizable(ctx, func(s *fsm.State) {
		e.index = s.Index()
		e.now = s.Now()
		e.digest = s.Digest()
	}); err != nil {
		return err
	}
	var err error
	if e.from, e.leaves, err = r.readAuditLog(l, e.index); err == nil {
		r.final = append(r.final, e)
	}
	return err
}

// probeFreshHosts connects an empty copy of each host to each broker, and notes which grants the copy accepts.
func (r *Run) probeFreshHosts(ctx context.Context) {
	var asked sync.WaitGroup
	defer asked.Wait()
	for _, h := range r.hosts {
		for _, name := range r.cluster.Members() {
			asked.Go(func() { r.probeFreshHost(ctx, h, name) })
		}
	}
}

// freshCopy returns a clone of a simulated host. The clone starts without any saved grants, and learns them by briefly
// connecting to the given broker.
func (r *Run) freshCopy(ctx context.Context, like *host, at statement.BrokerName) *host {
	fresh := &host{run: r, machine: like.identity(), key: like.key, signer: like.signer}
	fresh.loseDisk()
	fresh.listenBriefly(ctx, at)
	return fresh
}

func (r *Run) probeFreshHost(ctx context.Context, like *host, at statement.BrokerName) {
	fresh := r.freshCopy(ctx, like, at)
	now := r.cluster.Now()
	found := freshHost{fresh.machine.Name, at, now, fresh.grants(now)}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.freshHosts = append(r.freshHosts, found)
}
