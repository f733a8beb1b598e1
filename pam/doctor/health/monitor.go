package health

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/finding"
)

// Agent is what a Monitor needs of the agent.
type Agent interface {
	Snapshot() ledger.Snapshot
	IsEnforcing() bool
	// IsApplyingPolicy reports whether the files in /etc were written for an earlier revision.
	IsApplyingPolicy() bool
	// OwnFindings returns what the agent knows to be wrong without any check.
	OwnFindings() []finding.Finding
	// SetFindings passes the results of Checks.Access to the agent.
	SetFindings([]finding.Finding)
	// CheckSudo detects which features the installed sudo supports, and returns once the grants' rules match them.
	CheckSudo(context.Context)
}

// Reports receives the reports that go to the audit log.
type Reports interface {
	Put(statement.Report)
	// PrivilegesChanged is called when the set of findings that host.yaml accepts may have changed; see
	// AcceptedPrivileges.
	PrivilegesChanged()
}

// Checks are doctor's checks. They run in processes outside the agent's unit. A nil check is skipped.
type Checks struct {
	// Fingerprint returns a string that changes when the files that the checks read have changed. It is cheap enough to
	// poll.
	Fingerprint func() string
	// Inputs returns a hash of everything that the Access and Rest checks read on an enforcing host. It detects far
	// more changes than Fingerprint, and is still much cheaper than running the checks.
	Inputs func(ctx context.Context) (string, error)
	// Access finds ways to bypass grants on an enforcing host.
	Access func(ctx context.Context) ([]finding.Finding, error)
	// Rest finds all other problems that keep this host from working.
	Rest func(ctx context.Context) ([]finding.Finding, error)
	// Trial finds the reasons why pim-hostd enforce would fail on a host in observe mode.
	Trial func(ctx context.Context) ([]finding.Finding, error)
	// Repair restores the files that enforce wrote.
	Repair func(ctx context.Context) error
}

// Config holds a Monitor's dependencies.
type Config struct {
	Agent   Agent
	Reports Reports
	Checks  Checks
	Publish func(hoststate.State) // sends the state to a broker, and does not wait
	Changed clock.Event           // fire this event to publish the host's state at once, instead of at the next tick
	Clock   clock.Clock
	Log     *slog.Logger
	RunDir  string // /run/pim-ssh
	Version string // this program's version
}

// Monitor watches this host's health.
type Monitor struct {
	c         Config
	startedAt time.Duration // boottime at which the Monitor was created
	logged    *clock.Throttle

	fingerprintMu sync.Mutex    // one call of Checks.Fingerprint at a time
	inputChanges  atomic.Uint64 // how often Checks.Inputs has changed or failed

	mu       sync.Mutex             // guards the fields below; never held while a check runs
	checked  string                 // the scope of the last run of Checks.Access, or ""
	rest     []finding.Finding      // the latest findings of Checks.Rest
	restMode statement.Mode         // the host's mode when Checks.Rest last ran, or ""
	reaches  []statement.BrokerName // the brokers that Checks.Rest could reach
	trial    []finding.Finding      // the reasons why pim-hostd enforce would fail, from the last dry run
	tried    bool                   // there has been a dry run of enforce since the host entered observe mode
	inputs   string                 // the last result of Checks.Inputs; "" if unknown

	refusesP384 bool // see hoststate.State
}

// New makes a Monitor, which checks nothing before Run.
func New(c Config) *Monitor {
	return &Monitor{c: c, startedAt: c.Clock.Boot(), logged: clock.NewThrottle(c.Clock)}
}

// Run checks the host and publishes its state until ctx ends, then waits for running checks to finish. The checks query
// the agent, so the agent must keep answering until Run returns.
//
// Changes are detected in two ways, because no one way is both quick and cheap. Checks.Fingerprint can be polled every
// pollPause on an idle host, but covers only the usual files. Checks.Inputs covers far more, but starts a process. Both
// go into Monitor.fingerprint, which is all that the schedules compare. The schedules are separate because a possible
// bypass must be checked at once, whereas the other checks may wait and can be slow.
func (m *Monitor) Run(ctx context.Context) {
	m.logNew(m.c.Agent.Snapshot().Findings.All) // findings left by the previous agent process
	var tasks sync.WaitGroup
	if m.c.Checks.Access != nil {
		tasks.Go(func() { m.repeat(ctx, (&accessWatch{m: m}).poll) })
	}
	if m.c.Checks.Rest != nil { // Checks.Rest runs separately from Checks.Access, because unreachable brokers slow it down
		tasks.Go(func() { m.repeat(ctx, (&restWatch{m: m}).poll) })
	}
	if m.c.Checks.Inputs != nil {
		tasks.Go(func() { m.watchInputs(ctx) })
	}

	m.publish(ctx)
	tasks.Wait()
}

const (
	pollPause  = 2 * time.Second  // how often to poll for changes to the host
	checkPause = 5 * time.Minute  // the longest time before a change that Checks.Fingerprint misses is noticed
	retryPause = 30 * time.Second // the wait after a check that failed or whose findings changed
)

// repeat calls poll in a loop until ctx ends. poll returns how long to sleep before the next call, or 0 to use the
// regular interval, pollPause.
func (m *Monitor) repeat(ctx context.Context, poll func(context.Context) time.Duration) {
	for ctx.Err() == nil {
		if pause := poll(ctx); pause > 0 {
			m.c.Clock.Sleep(ctx, pause)
		} else {
			clock.Await(ctx, m.c.Clock.Tick(pollPause))
		}
	}
}

// fingerprint returns a string that changes whenever the checks should run again. It covers the watched files, changes
// of Checks.Inputs, the list of brokers and this host's addresses.
//
// If the policy uses recording or Unix groups, the string includes the revision number too. A new revision can then
// make further checks necessary, even though no file has changed.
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

// scope describes what Checks.Access has to cover: the host's mode, and while it enforces, the accounts that roles log
// in to and the sessions that they record.
func (m *Monitor) scope() string {
	if !m.c.Agent.IsEnforcing() {
		return observingScope
	}
	var roles []string
	now := m.c.Agent.Snapshot()
	for _, role := range now.Chain.Current().Roles {
		if role.Hosts.Selects(now.Host.Name, now.Host.Labels) {
			roles = append(roles, fmt.Sprintln(role.Accounts, role.OwnAccount, role.Record, len(role.Sudo) > 0))
		}
	}
	return fmt.Sprint(lists.SortedSet(roles))
}

const observingScope = string(statement.Observing)

// IsChecked reports whether Checks.Access has run for the host's current mode and roles. If so, the agent already has
// its findings.
func (m *Monitor) IsChecked() bool {
	scope := m.scope()
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.c.Checks.Access == nil || m.checked == scope
}

func (m *Monitor) revision() uint64 { return m.c.Agent.Snapshot().Chain.Ref().Revision }

func (m *Monitor) mode() statement.Mode {
	if m.c.Agent.IsEnforcing() {
		return statement.Enforcing
	}
	return statement.Observing
}
