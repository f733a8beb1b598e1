package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/endnotes"
	"pim-ssh/pam/agent/execwatch"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/agent/shortage"
	"pim-ssh/pam/agent/terminals"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/expiry"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/groups"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/storage/reserve"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
)

// Units runs the processes of each grant in a systemd unit, and kills them when the grant ends, even if the agent is
// down. expiry.Systemd implements it.
type Units interface {
	// Open starts a grant's unit and expiry timers, and returns the unit's cgroup. It is safe to repeat, and does not
	// restart a unit that is already active.
	Open(ctx context.Context, w expiry.Window) (system.Cgroup, error)
	// Cgroup finds a unit's cgroup without asking another process.
	Cgroup(stem broker.Stem) (cgroup system.Cgroup, exists bool)
	// IsIntact reports whether a unit and its timers still exist. Call it when MayHaveChanged returns true.
	IsIntact(stem broker.Stem) bool
	// MayHaveChanged reports whether any unit or timer may have stopped since the previous call.
	MayHaveChanged() bool
	// Close returns once all processes in the unit have exited.
	Close(ctx context.Context, stem broker.Stem) error
	Stems(ctx context.Context) ([]broker.Stem, error)
}

// Connection is this host's link to the brokers. It is not trusted.
type Connection interface {
	// CatchUp reconnects to a broker at once if this host is not receiving updates. It returns true if the host has
	// just received the list of active grants, or an identity provider's keys.
	CatchUp(context.Context) bool
	// Findings returns what is wrong with the connection.
	Findings() []finding.Finding
}

// Config holds the agent's dependencies. Every field is required unless its comment says otherwise.
type Config struct {
	Ledger     *ledger.Ledger
	AgentDir   *storage.AgentDir
	Observer   Observer
	Connection Connection
	Units      Units
	Tools      sudoers.Tools
	Names      groups.NameService
	Clock      clock.Clock
	Log        *slog.Logger

	RunDir   string // /run/pim-ssh
	BootID   string
	OwnProcs string // the agent's own cgroup.procs; see cgrouplock.go
	Helper   uint32 // uid of pim-principals

	// BreakglassCgroups is a pattern for the directories of break-glass units. It may be empty.
	BreakglassCgroups string
	// ContainerClients holds the paths of container runtimes' clients. It may be empty.
	ContainerClients []string
	// PackageManagers, PackageJournal and PackageRepair come from configfiles.Packages. They may be empty.
	PackageManagers               []string
	PackageJournal, PackageRepair string
	// RunSpace is the space that is reserved in /run. It may be nil.
	RunSpace *reserve.Headroom

	// Lookup asks the machine's own user database.
	Lookup func(account statement.Account) (uid uint32, err error)
	// NameServiceHangs reports whether account lookups in a directory service are hanging. It may be nil.
	NameServiceHangs func() bool
	// Exempt returns the accounts that keep their existing sudo rules when the host enforces.
	Exempt func() []statement.Account
	// ExemptKeys returns the keys that host.yaml exempts. It may be nil.
	ExemptKeys func() []policy.ExemptKey
	// Accepts reports whether host.yaml accepts a finding. It may be nil.
	Accepts func(finding.Finding) bool
	// IsChecked reports whether SetFindings has been called for the host's current mode and roles. It is not called
	// before Run, and may be nil if nothing checks the host.
	IsChecked func() bool
	// OwnAccounts creates users' own accounts. If it is nil, none are created.
	OwnAccounts OwnAccounts
	// Recorder receives session recordings. If it is nil, no session can be recorded.
	Recorder Recorder
	// ApplyPolicy updates /etc to match the saved policy. It is called after each new revision, one call at a time, and
	// may be nil.
	ApplyPolicy func(ctx context.Context) error
	// StateChanged is signalled when the result of Agent.IsApplyingPolicy may have changed. It may be nil.
	StateChanged clock.Event
	// Watchdog is called every 1 to 30 s for as long as the loop makes progress. It may be nil.
	Watchdog func()
}

// Agent is the running pim-hostd daemon. New takes over the state that the previous agent process left, and Run serves
// until its context ends.
//
// Lock order: first a grant's window.gate, then the locks inside the "sessions" field. No other lock may be held when
// taking any of these.
type Agent struct {
	config   Config
	ledger   *ledger.Ledger
	observer Observer
	clock    clock.Clock
	log      *slog.Logger
	throttle *clock.Throttle

	windows      windows
	openGrants   *index
	sessions     *registry
	removedRules removedRules
	sudo         atomic.Pointer[sudoers.Tools] // Config.Tools, adapted to this host's sudo by probeSudo
	groups       *groups.Memberships
	terminals    *terminals.Notifier
	status       func() string // returns the status text; copied from Sockets.Status

	// The following fields serve the notes on a grant's end; see endfacts.go.
	facts       *endnotes.Facts
	clients     *execwatch.Watch
	clientCalls storage.Waiter // for calls to clients
	inspections storage.Waiter // for searches of all processes

	loop      loopState
	wake      clock.Event // starts a round of the agent's loop; the ledger also sets this event
	reload    clock.Event // makes the loop read the state directory again
	rounds    rounds
	progress  progress
	shortages shortage.Probe

	takingCommand sync.Mutex // one call of TakeCommand at a time

	claimsDue clock.Event // wakes checkClaims

	ignoredFailure bool                          // the last call of applyPolicy ignored a failure
	applying       sync.Mutex                    // one call of ApplyPolicy at a time
	applied        atomic.Pointer[appliedPolicy] // nil until the first check by applyPolicies

	// writeRulesFile writes a grant's sudoers file. It is a field so that
	// TestLyingBrokersCannotMakeHostGrantMoreThanModelAllows can avoid the real function, sudoers.Tools.WriteRules,
	// which starts two programs for each call.
	writeRulesFile func(sudoers.Tools, context.Context, string, broker.Grant) error

	// maxConnections is how many sudo sessions may keep their connection to the agent open. An open connection saves
	// sudo a second query in PAM's open_session. Sessions beyond the limit still work, but make that query.
	maxConnections int

	// The following fields are used to keep cgroup moves fast; see cgrouplock.go.
	startExpected    clock.Event  // a login or sudo run is about to start
	startLikelyUntil atomic.Int64 // boottime until which a login or sudo run is likely to start
	lastMove         atomic.Int64 // boottime at which a process was last moved into a session
}

// Directories in RunDir.
const (
	sudoersDir  = "sudoers.d"
	openDir     = "open" // holds a windowFile for each grant that is set up
	sessionsDir = "sessions"
)

// New creates an agent, and cleans up the grants that expired while no agent was running. The systemd units and timers
// that an agent creates keep working after it exits, so access expires on time even then.
func New(ctx context.Context, c Config) (*Agent, error) {
	a := &Agent{
		config:         c,
		ledger:         c.Ledger,
		observer:       c.Observer,
		clock:          c.Clock,
		log:            c.Log,
		throttle:       clock.NewThrottle(c.Clock),
		openGrants:     newIndex(),
		terminals:      terminals.NewNotifier(c.Log),
		wake:           c.Ledger.Changed(),
		reload:         clock.NewEvent(),
		claimsDue:      clock.NewEvent(),
		startExpected:  clock.NewEvent(),
		writeRulesFile: sudoers.Tools.WriteRules,
		maxConnections: 4096,
	}
	a.shortages = shortage.Probe{RunDir: c.RunDir, RunSpace: c.RunSpace, NameServiceHangs: c.NameServiceHangs}
	a.rounds.done.L = &a.rounds.mu

	_, err := os.Stat(filepath.Join(c.RunDir, sudoersDir))
	isFirstSinceBoot := errors.Is(err, fs.ErrNotExist)
	a.groups = &groups.Memberships{RunDir: c.RunDir, Names: c.Names, Log: c.Log, Lookup: c.Lookup, IsShared: a.isGrantOnly}
	if err := c.RunSpace.Use(a.prepareRunDir); err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}

	if a.sessions, err = loadSessions(filepath.Join(c.RunDir, sessionsDir), c.Log); err != nil {
		return nil, err
	}
	a.sessions.space = c.RunSpace

	a.clientCalls.Patience = inspectionWait
	a.inspections.Patience = inspectionWait
	a.clients = execwatch.New(c.ContainerClients, a.noteClient)
	if a.facts, err = endnotes.Load(c.AgentDir, c.PackageRepair); err != nil {
		a.log.Error("cannot read which grants ran container clients", "error", err)
		a.facts.Add(endnotes.Unknown, "a file of pim-hostd was damaged", a.ledger.Stems()...)
	}
	a.callClients(a.clients.Refresh)
	if a.clients.IsInstalled() {
		a.noteUnwatched("pim-hostd was restarted during a session")
	}

	findings := a.loadFindings()
	if a.IsEnforcing() && len(findings) > 0 {
		a.ledger.SetFindings(ledger.NewFindings(findings))
	}
	a.loop.lostRights.checked = a.readCheckedRevision()

	a.sudo.Store(&c.Tools)
	probing, cancel := context.WithTimeout(ctx, firstProbeWait)
	defer cancel()
	a.probeSudo(probing)

	if err := a.recover(ctx); err != nil {
		return nil, err
	}
	if !isFirstSinceBoot {
		a.removedRules.before = lastChange(filepath.Join(c.RunDir, sudoersDir))
	}
	return a, nil
}

// prepareRunDir creates the directories and scripts in RunDir.
func (a *Agent) prepareRunDir() error {
	for dir, mode := range map[string]os.FileMode{sudoersDir: 0o750, openDir: 0o700, sessionsDir: 0o700} {
		if err := os.MkdirAll(filepath.Join(a.config.RunDir, dir), mode); err != nil {
			return err
		}
	}
	return a.groups.Prepare()
}

// Run serves the sockets, opens and ends grants, and runs the caller's tasks until ctx ends.
//
// After ctx ends, it keeps answering sshd and sudo until all tasks have returned, which can take a while. That shortens
// the gap during a restart in which no agent answers and logins must wait.
func (a *Agent) Run(ctx context.Context, s Sockets, tasks ...func(context.Context)) error {
	a.status = s.Status
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	answering, stopAnswering := context.WithCancel(context.WithoutCancel(ctx))
	defer stopAnswering()

	var slow, all sync.WaitGroup
	for _, task := range append([]func(context.Context){a.applyPolicies, a.ledger.RepairBlockFiles}, tasks...) {
		slow.Go(func() { task(ctx) })
	}
	for _, task := range []func(context.Context){a.runLoop, a.checkClaims, a.keepCgroupLockFast, a.terminals.Run, a.watchDaemons,
		a.clients.Run, a.saveFacts} {
		all.Go(func() { task(answering) })
	}
	all.Go(func() {
		<-ctx.Done()
		slow.Wait()
		stopAnswering()
	})

	err := a.serve(answering, s)
	stop()
	all.Wait()
	return err
}

// Reload makes the loop read the state directory again.
func (a *Agent) Reload() { a.reload.Set() }

// Snapshot returns what the ledger knows at this moment.
func (a *Agent) Snapshot() ledger.Snapshot { return a.ledger.Snapshot() }

// IsEnforcing reports whether this host enforces. If not, it is in observe mode.
func (a *Agent) IsEnforcing() bool { return a.ledger.IsEnforcing() }

// Policy returns the current policy.
func (a *Agent) Policy() *policy.Document { return a.ledger.Chain().Current() }
