package health

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"pim-ssh/broker/hoststate"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/doctor/finding"
)

// Agent is what a Monitor needs of the agent.
type Agent interface {
	Snapshot() ledger.Snapshot
	IsEnforcing() bool
	// IsApplyingPolicy reports whether the files in /etc were written for an earlier revision.
	IsApplyingPolicy() bool
	// OwnFindings returns what the agent knows to be wrong without any check.
	OwnFindings() []finding.Finding
	// SetFindings hands over what Checks.Access found.
	SetFindings([]finding.Finding)
	// CheckSudo asks sudo what it understands, and returns when the rules of grants are written for it.
	CheckSudo(context.Context)
}

// Reports takes what the record is to know.
type Reports interface {
	Put(statement.Report)
	// PrivilegesChanged is called when the findings that root accepts may have changed.
	PrivilegesChanged()
}

// Checks are doctor's checks. They run in processes outside the agent's unit. One that is nil is left out.
type Checks struct {
	// Fingerprint changes with the files that the checks read, and costs next to nothing.
	Fingerprint func() string
	// Inputs returns a hash of what Access and Rest depend on, on a host that enforces. It covers much more than
	// Fingerprint, and costs a fraction of the checks.
	Inputs func(ctx context.Context) (string, error)
	// Access finds ways past the grants on a host that enforces.
	Access func(ctx context.Context) ([]finding.Finding, error)
	// Rest finds whatever else keeps this host from its work.
	Rest func(ctx context.Context) ([]finding.Finding, error)
	// Trial finds what enforce would refuse on a host that observes.
	Trial func(ctx context.Context) ([]finding.Finding, error)
	// Repair puts back what enforce wrote.
	Repair func(ctx context.Context) error
}

// Config is the host as a Monitor sees it.
type Config struct {
	Agent   Agent
	Reports Reports
	Checks  Checks
	Publish func(hoststate.State) // sends the state to a broker, and does not wait
	Changed clock.Event           // set when the state is to be published at once
	Clock   clock.Clock
	Log     *slog.Logger
	RunDir  string // /run/pim-ssh
	Version string // of this program
}

// Monitor watches this host's health.
type Monitor struct {
	c         Config
	startedAt time.Duration // boottime
	logged    *clock.Throttle

	fingerprintMu sync.Mutex    // one call of Checks.Fingerprint at a time
	inputChanges  atomic.Uint64 // how often Checks.Inputs has changed or failed

	mu         sync.Mutex             // guards the results of the checks, below; never held during one
	accessMode statement.Mode         // in which Checks.Access last ran; "": not yet
	rest       []finding.Finding      // what Checks.Rest found last
	restMode   statement.Mode         // in which it ran; "": not yet
	reaches    []statement.BrokerName // the brokers that answered it
	trial      []finding.Finding      // what enforce would refuse
	tried      bool                   // enforce was tried since the host began to observe
	inputs     string                 // the last result of Checks.Inputs; "": unknown
}

// New makes a Monitor, which checks nothing before Run.
func New(c Config) *Monitor {
	return &Monitor{c: c, startedAt: c.Clock.Boot(), logged: clock.NewThrottle(c.Clock)}
}

// Run checks the host and publishes its state until ctx ends. It returns when the last check has ended, and checks ask
// the agent: so the agent must answer until then.
func (m *Monitor) Run(ctx context.Context) {
	m.logNew(m.c.Agent.Snapshot().Findings.All) // the last agent's
	var tasks sync.WaitGroup
	if m.c.Checks.Access != nil {
		tasks.Go(func() { m.repeat(ctx, (&accessWatch{m: m}).poll) })
	}
	if m.c.Checks.Rest != nil { // apart from Access, because brokers that do not answer delay it
		tasks.Go(func() { m.repeat(ctx, (&restWatch{m: m}).poll) })
	}
	if m.c.Checks.Inputs != nil {
		tasks.Go(func() { m.watchInputs(ctx) })
	}
	m.publish(ctx)
	tasks.Wait()
}

const (
	pollPause  = 2 * time.Second  // between two fingerprints
	checkPause = 5 * time.Minute  // the longest time before a change that Checks.Fingerprint misses is noticed
	retryPause = 30 * time.Second // after a check that failed, or found something else than the one before
)

// repeat calls poll until ctx ends. poll returns the pause before the next call, or 0 for the next tick.
func (m *Monitor) repeat(ctx context.Context, poll func(context.Context) time.Duration) {
	for ctx.Err() == nil {
		if pause := poll(ctx); pause > 0 {
			m.c.Clock.Sleep(ctx, pause)
		} else {
			clock.Await(ctx, m.c.Clock.Tick(pollPause))
		}
	}
}

// fingerprint also changes with Checks.Inputs, the brokers, this host's addresses, and each revision that has
// recordings or Unix groups: it may need more checks, and change no file.
func (m *Monitor) fingerprint() string {
	m.fingerprintMu.Lock()
	defer m.fingerprintMu.Unlock()
	var revision uint64
	now := m.c.Agent.Snapshot()
	doc := now.Chain.Current()
	for _, role := range doc.Roles {
		if doc.Recordings != nil || len(role.Groups) > 0 {
			revision = doc.Revision
		}
	}
	return fmt.Sprintln(m.c.Checks.Fingerprint(), revision, m.inputChanges.Load(), doc.Brokers, doc.HostAddresses[now.Host.Name])
}

func (m *Monitor) mode() statement.Mode {
	if m.c.Agent.IsEnforcing() {
		return statement.Enforcing
	}
	return statement.Observing
}
