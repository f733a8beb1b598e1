package clustertest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/audit/archive/carryover"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/clustertest/network"
)

// Options say what a run is made of.
type Options struct {
	Brokers   int               // how many; 0: three
	FaultTime time.Duration     // of virtual time in which things break; 0: 40 s
	Pause     time.Duration     // between two things one person does; 0: 1.5 s
	Faults    []string          // by name; nil: all
	Restore   time.Duration     // how long a storm there is in a second epoch; 0: one seed in five has one of 15 s
	Keep      statement.Seconds // the policy's, for an archive; 0: one seed in two has one; -1: there is none
	Shape     Setup
}

// Patience with a cluster whose faults are over.
const (
	settleTimeout = 45 * time.Second // until every broker answers again, and says the same
	startTimeout  = 20 * time.Second
)

// Run is one seed: a cluster, people, hosts and faults, in one epoch or two. The brokers are restored between them.
// Failures checks the result, outside the synctest bubble.
type Run struct {
	Seed    uint64
	options Options
	cluster *Cluster
	hosts   []*host
	faults  map[string]int

	operating  sync.Mutex // held while operators change who is a member, or a disk is as good as lost
	procedures sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	*epoch             // the one that is written; nobody else is at work when the next begins
	epochs  []*epoch
	failure string // why it did not come to its end
}

// epoch is what happened between two restores, or before the first.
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
	reported     []*Op    // batches that were answered
	restoredFrom [][]byte // the record that it went on from, when it began with a restore
}

// beginEpoch begins a chapter.
func (r *Run) beginEpoch(kept [][]byte) {
	r.epoch = &epoch{number: uint64(len(r.epochs)), history: &History{cluster: r.cluster}, board: &board{},
		restoredFrom: kept}
	r.epochs = append(r.epochs, r.epoch)
	r.history.clock(0, 0)
}

// unanswered is a statement whose outcome was not learned.
type unanswered struct {
	op    *Op
	proof statement.Proof
}

// finalState is what one broker holds at the end.
type finalState struct {
	name   statement.BrokerName
	from   *carryover.Carryover
	leaves [][]byte // the archive's up to from, and then its own
	index  uint64
	now    statement.Time
	digest statement.Hash
}

// freshHost is what a host without memory would allow, after one broker's stream.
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

// withDefaults fills in what is not said. One seed in three makes snapshots as production does.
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

// allFaults are those that make sense in a run.
func (o Options) allFaults() []fault {
	if o.Keep > 0 {
		return slices.Concat(faults, dropFaults)
	}
	return faults
}

func (r *Run) world() *brokertest.Deployment { return r.cluster.Deployment }

// requestOf returns the request with these bytes, if anybody signed it in this chapter.
func (r *Run) requestOf(hash statement.Hash) (statement.Request, bool) { return r.board.find(hash) }

// askedInEarlierEpoch reports whether somebody signed a request with these bytes in an earlier chapter.
func (r *Run) askedInEarlierEpoch(hash statement.Hash) bool {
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

// run is a run from the first election to the last look. It returns why it did not come to its end.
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
		r.burst(begin, 192+newDice(r.Seed, streamBursts, 0).IntN(256)) // about one bundle
	}
	if short := r.runEpoch(r.options.FaultTime); short != "" || r.options.Restore <= 0 {
		return short
	}
	if err := r.restore(); err != nil {
		return fmt.Sprintf("restore: %v", err)
	}
	return r.runEpoch(r.options.Restore)
}

// runEpoch is one chapter, from the first thing that people do to the last look.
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
	for _, c := range r.people() {
		working.Go(func() { c.work(work) })
	}
	if r.options.Keep > 0 {
		for _, h := range r.hosts {
			working.Go(func() { h.reports(work) })
			working.Go(func() { r.oversleep(work, h) })
		}
	}
	r.injectFaults(ctx, storm)
	r.heal()
	_ = network.Sleep(ctx, 4*time.Second) // people go on for a while in a cluster that is whole
	rest()
	working.Wait()
	short := r.settle(context.Background())
	stop()
	listening.Wait()
	r.history.close()
	r.drops = r.cluster.takeDrops()
	return short
}

// readStates reads a broker's state again and again, and records it.
func (r *Run) readStates(ctx context.Context, name statement.BrokerName, n uint64) {
	d := newDice(r.Seed, streamOnlook+n, r.number)
	for network.Sleep(ctx, d.upTo(600*time.Millisecond)) == nil {
		if l := r.cluster.brokers[name].process(); l != nil {
			l.checkTerm()
			r.readState(ctx, l)
		}
	}
}

// readState looks once.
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

// settle waits until every broker answers, sends the unanswered statements again, and reads everything a last time.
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
			return fmt.Sprintf("nobody says what came of a statement, in a cluster that is whole: %s", l.op)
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
		if network.Sleep(ctx, 300*time.Millisecond) != nil { // a lapse was recorded between two looks
			break
		}
	}
	r.askFreshHosts(ctx)
	return ""
}

// agreed reports whether every broker was looked at with as many events.
func (r *Run) agreed() bool {
	for _, e := range r.final {
		if e.index != r.final[0].index {
			return false
		}
	}
	return true
}

// readFinal takes everything one broker holds.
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
	if e.from, e.leaves, err = r.readRecord(l, e.index); err == nil {
		r.final = append(r.final, e)
	}
	return err
}

// askFreshHosts has a host that knows nothing listen to each broker, and keeps what it would let start.
func (r *Run) askFreshHosts(ctx context.Context) {
	var asked sync.WaitGroup
	defer asked.Wait()
	for _, h := range r.hosts {
		for _, name := range r.cluster.Members() {
			asked.Go(func() { r.askFreshHost(ctx, h, name) })
		}
	}
}

// freshCopy returns a copy of a host that knows only what one broker has just told it.
func (r *Run) freshCopy(ctx context.Context, like *host, at statement.BrokerName) *host {
	fresh := &host{run: r, machine: like.identity(), key: like.key, signer: like.signer}
	fresh.loseDisk()
	fresh.listenBriefly(ctx, at)
	return fresh
}

func (r *Run) askFreshHost(ctx context.Context, like *host, at statement.BrokerName) {
	fresh := r.freshCopy(ctx, like, at)
	now := r.cluster.Now()
	found := freshHost{fresh.machine.Name, at, now, fresh.grants(now)}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.freshHosts = append(r.freshHosts, found)
}
