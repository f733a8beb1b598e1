package report

import (
	"context"
	"crypto"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/privileges"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/filewatch"
)

// Host is the host in whose name reports are signed.
type Host interface {
	// NewHead returns the header for a new signed message from this host.
	NewHead(kind statement.Kind, life statement.Seconds) (statement.Head, error)
	// SeenAuditLog returns the size and root hash of the audit log, as this host last verified them. It also returns
	// the newest epoch that the host knows. The epoch increases each time that the brokers are restored from a backup.
	SeenAuditLog() (statement.LogHead, uint64)
	// IsRemoved reports whether an operator removed the host: then no broker accepts its reports.
	IsRemoved() bool
	// AccountOf returns the personal Unix account of the user who holds a grant, or "" if the grant is unknown.
	AccountOf(grant string) statement.Account
	// BrokerRules returns the brokers' rules version, which says what features they support (see broker/protocol/feature). It
	// returns 0 until the version is known.
	BrokerRules() int64
	// HasDailyBudget reports whether the policy limits a host's reports per day.
	HasDailyBudget() bool
}

// Agent gives Reporter.Run and Reporter.Watch access to the agent's current state.
type Agent interface {
	Policy() *policy.Document
	IsEnforcing() bool
	// SudoGrantOf returns the grant that allowed the account to run sudo at the given time, if there was one.
	SudoGrantOf(account string, at statement.Time) (broker.Stem, bool)
	// SudoLogsRuns reports whether sudo is configured to write its log of commands under grants to the file
	// Config.SudoLog.
	SudoLogsRuns() bool
	// UnitsWithSessions returns the cgroups of the grants that have sessions.
	UnitsWithSessions() map[broker.Stem]system.Cgroup
	// HasWindowFile reports whether the agent really opened this grant on the host. If so, the grant's unit is stopped
	// when the grant ends.
	HasWindowFile(broker.Stem) bool
}

// Config holds a Reporter's dependencies. Host, Identity, AgentDir, Clock and Log are required. SudoLog,
// BreakglassFiles, RefusedCustodians and Scan each enable one source of reports, which is not watched if the field is
// left empty.
type Config struct {
	Host     Host
	Identity crypto.Signer
	AgentDir *storage.AgentDir
	Clock    clock.Clock
	Log      *slog.Logger

	// RunDir is a directory in /run for copies of the reports that are not on disk yet, so that they survive a restart
	// of the agent. If RunDir is "", a restart loses those reports, and brokers cannot tell that any are missing.
	RunDir string

	SudoLog string // the file to which sudo logs what runs under grants

	BreakglassFiles BreakglassFiles
	BreakglassWatch *filewatch.Watch // if nil, BreakglassFiles are read at every poll
	BootID          string
	// RefusedCustodians returns the logins to breakglass that sshd refused since the last call.
	RefusedCustodians func(ctx context.Context) ([]string, error)

	// Scan scans the machine for privileged files and accounts, in a separate process. If Scan is set, the fields
	// BootID, Lookup and Accepted must be set too.
	Scan     func(ctx context.Context) (privileges.Scan, error)
	Lookup   func(account statement.Account) (uid uint32, err error)
	Accepted func() []hostprivileges.Privilege // the doctor findings that root has accepted in host.yaml
}

// Reporter creates reports from the agent's calls and from the sources that it watches itself. Only Flush and Send wait
// for a disk or a broker.
type Reporter struct {
	*outbox
	sudoRuns   *sudoRuns
	breakglass *breakglassWatcher
	leftovers  *leftoverWatcher

	sessionCount, refusalCount atomic.Uint64 // totals since the agent started
}

// New makes a reporter. It takes over what an earlier agent left in the state directory.
func New(c Config) (*Reporter, error) {
	out, err := newOutbox(c)
	if err != nil {
		return nil, err
	}
	r := &Reporter{outbox: out, sudoRuns: newSudoRuns(c, out), leftovers: newLeftoverWatcher(c, out)}
	r.breakglass = &breakglassWatcher{Config: c, out: out, refused: r.Refused, putAt: map[breakglassPart]time.Duration{}}
	return r, nil
}

// Run saves reports and reads sudo's log until ctx ends, and then saves what is left. Cancel ctx only after the agent
// has stopped answering sshd and sudo, so that the last sessions and refusals are saved too.
func (r *Reporter) Run(ctx context.Context, a Agent) {
	r.sudoRuns.agent = a
	var tasks sync.WaitGroup
	tasks.Go(func() { r.sudoRuns.run(ctx) })
	r.saveBatches(ctx)
	tasks.Wait()
	r.leftovers.saveIdle()
	r.Flush()
}

// Close saves the remaining reports and records a clean stop, so that the next agent knows that none were lost. Call it
// only after everything that creates reports has stopped.
func (r *Reporter) Close() {
	r.Flush()
	r.agentDir.EndReports()
}

// Watch reports break-glass and console sessions, changes left behind by grants, and standing privileges until ctx
// ends. It may take a while to return, because it waits for the programs that it has started.
func (r *Reporter) Watch(ctx context.Context, a Agent) {
	r.breakglass.agent = a
	r.leftovers.agent = a
	r.leftovers.escapes.agent = a

	var tasks sync.WaitGroup
	tasks.Go(func() { r.breakglass.run(ctx) })
	if r.leftovers.Scan != nil {
		tasks.Go(func() { r.leftovers.run(ctx) })
		tasks.Go(func() { r.leftovers.escapes.run(ctx) })
	}
	tasks.Wait()
}

// SessionOpened reports that a session has started.
func (r *Reporter) SessionOpened(s system.Session) {
	r.sessionCount.Add(1)
	r.Put(sessionReport(statement.SessionOpened, s, s.Opened))
	r.sudoRuns.sessionStarted(s)
	r.leftovers.escapes.begun.Set()
	r.leftovers.markUsed(append([]broker.Stem{s.Stem}, s.Grants...)...)
}

// SessionClosed reports that a session is over.
func (r *Reporter) SessionClosed(s system.Session) {
	report := sessionReport(statement.SessionClosed, s, r.clock.Now())
	if s.Exit != nil {
		report.Extra = statement.ExitExtra(*s.Exit)
	}
	r.Put(report)
}

func sessionReport(what statement.ReportWhat, s system.Session, at statement.Time) statement.Report {
	return statement.Report{What: what, Grant: string(s.AllowedBy().Grant()), Session: s.Name(), Service: s.Service,
		Account: s.Account, At: at}
}

// Refused reports that somebody was refused; grant may be empty.
func (r *Reporter) Refused(service string, account statement.Account, grant broker.Stem, why string) {
	r.refusalCount.Add(1)
	r.putRefusal(service, account, grant, why)
}

// Ended reports that a grant is over on this host, and how many sessions and processes ended with it. The brokers then
// count this host as done, which the user who revoked the grant is waiting for.
func (r *Reporter) Ended(grant broker.Stem, how storage.EndedHow, sessions, processes int, workLeft bool, notes ...string) {
	r.sudoRuns.putEnd(grant, statement.Report{What: statement.GrantEnded, Grant: string(grant.Grant()), Service: "pim-hostd",
		At: r.clock.Now(), Why: how.PastTense(), Sessions: sessions, Processes: processes,
		Extra: statement.EndExtra(notes, workLeft)})
}

// levelAlert is the log level for events that need immediate attention. It maps to journald's alert priority.
const levelAlert = slog.LevelError + 4

// GrantOpening logs an alert to the system journal if the grant is of a kind that raises alerts, such as an emergency
// grant without approval. The agent calls it before any session can start under the grant. The alert is written
// locally, so no broker can suppress it.
func (r *Reporter) GrantOpening(g broker.Grant, under *policy.Document) {
	if g.RaisesAlarm(under) {
		r.log.Log(context.Background(), levelAlert, "A GRANT WAS ACTIVATED WITHOUT APPROVAL", "grant", g.ID, "person", g.Person,
			"account", g.Account, "role", g.Role, "asked", g.Asked, "until", g.Until)
	}
}

// GrantOpened starts tracking the privileged changes that a grant may leave behind.
func (r *Reporter) GrantOpened(g broker.Grant) { r.leftovers.grantOpened(g) }

// GrantClosed notes that a grant is over and its unit has no processes, so that the changes it left behind are
// reported.
func (r *Reporter) GrantClosed(grant broker.Stem) { r.leftovers.grantClosed(grant) }

// Recovered calls GrantClosed for each grant that closed while the agent was not running.
func (r *Reporter) Recovered(isClosed func(broker.Stem) bool) {
	for _, grant := range r.leftovers.watchedGrants() {
		if isClosed(grant) {
			r.GrantClosed(grant)
		}
	}
}

// PrivilegesChanged asks for a scan soon, because the agent itself changed what is privileged.
func (r *Reporter) PrivilegesChanged() { r.leftovers.requestScan() }

// HasWaiting reports whether any saved report is waiting for a broker.
func (r *Reporter) HasWaiting() bool { return r.waiting() > 0 }

// IsIdle reports whether the brokers have every report, and no break-glass or console session is open.
func (r *Reporter) IsIdle() bool {
	var sessions breakglassProgress
	_ = r.agentDir.ReadJSON(&sessions, storage.BreakglassFile) // the file is missing until the first session
	var summed sums
	_ = r.agentDir.ReadJSON(&summed, storage.SumsFile) // the file is missing until the daily budget is first used up
	hasSums := summed.Sending != nil || slices.ContainsFunc(summed.Grants, func(g grantSum) bool { return g.Sum.Reports > 0 })
	r.Flush()
	return len(sessions.Open) == 0 && !hasSums && !r.HasWaiting()
}

// Stats holds a Reporter's metrics.
type Stats struct {
	Waiting            int     // queue slots used by reports that no broker has accepted yet
	Used               float64 // Waiting as a fraction of its limit, from 0 to 1
	Sessions, Refusals uint64  // counts since the agent started
}

// Stats returns the current metrics.
func (r *Reporter) Stats() Stats {
	waiting := r.waiting()
	return Stats{Waiting: waiting, Used: float64(waiting) / float64(r.maxWaiting), Sessions: r.sessionCount.Load(),
		Refusals: r.refusalCount.Load()}
}
