package logtest

import (
	"testing"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// Live is an audit log in memory that the brokers' real state machine writes. Tests add events by filing signed messages.
type Live struct {
	t      testing.TB
	now    func() statement.Time
	rules  int // the rules version of the first event
	State  *fsm.State
	Leaves [][]byte
	grown  chan struct{}
}

// NewLive returns a log that holds the policy of d.
func NewLive(t testing.TB, d *brokertest.Deployment) *Live { return NewLiveUnder(t, d, event.Rules) }

// NewLiveUnder is NewLive for a deployment that was founded under a given rules version, such as an older release's.
func NewLiveUnder(t testing.TB, d *brokertest.Deployment, rules int) *Live {
	g := &Live{t: t, now: d.Clock, rules: rules, State: fsm.NewState(), grown: make(chan struct{})}
	for _, p := range d.Chain.Proofs() {
		g.File(p)
	}
	return g
}

// File decides a signed message as a broker would, and appends the resulting events.
func (g *Live) File(p statement.Proof) {
	g.t.Helper()
	command, err := fsm.CommandFor(p, g.now())
	if err != nil {
		g.t.Fatal(err)
	}
	g.Decide(command)
}

// Decide runs a command through the brokers' state machine, and appends the resulting events to the log.
func (g *Live) Decide(command fsm.Command) {
	g.t.Helper()
	command = command.WithRulesOf(g.State)
	if g.State.Index() == 0 {
		command.Rules = g.rules
	}
	decided, err := fsm.Decide(g.State, command)
	if err != nil && len(decided.Events) == 0 {
		g.t.Fatal(err)
	}
	for _, e := range decided.Events {
		leaf, err := event.Encode(e)
		if err != nil {
			g.t.Fatal(err)
		}
		g.Leaves = append(g.Leaves, leaf)
		fsm.Evolve(g.State, e)
	}
	close(g.grown)
	g.grown = make(chan struct{})
}

// AddRefusals adds n events: mallory requests a role that she is not eligible for.
func (g *Live) AddRefusals(d *brokertest.Deployment, n int) {
	g.t.Helper()
	key := brokertest.Key(g.t)
	for range n {
		g.File(d.SignRequest("mallory", "root", "db1", 60, key, nil))
	}
}

// ReadStale calls fn with the current state.
func (g *Live) ReadStale(fn func(*fsm.State)) error { fn(g.State); return nil }

// First is 0, because nothing is archived.
func (g *Live) First() uint64 { return 0 }

// ArchiveSnapshot is nil, because nothing is archived.
func (g *Live) ArchiveSnapshot() (*carryover.Snapshot, error) { return nil, nil }

// Events returns at most limit events from index on, and a channel that is closed once there are more.
func (g *Live) Events(index uint64, limit int) ([][]byte, <-chan struct{}, error) {
	from := min(index, uint64(len(g.Leaves)))
	return g.Leaves[from:min(from+uint64(limit), uint64(len(g.Leaves)))], g.grown, nil
}
