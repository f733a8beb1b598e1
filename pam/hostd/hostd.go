// Package hostd connects the parts of a running host agent to each other, and runs them. The caller supplies the paths:
// pim-hostd passes in those of the real machine, and tests those of a simulated one.
package hostd

import (
	"context"
	"sync"

	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/pam/agent"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/doctor/health"
	"pim-ssh/pam/follow"
	"pim-ssh/pam/recording/sealing"
	"pim-ssh/pam/report"
	"pim-ssh/pam/system"
)

// Config holds the configuration of each component of the daemon. Callers leave out the fields that refer to the ledger
// or to another component, because New fills those in.
type Config struct {
	Sealer   sealing.Config
	Reporter report.Config
	Follower follow.Config
	Agent    agent.Config
	Monitor  health.Config
}

// Daemon is an agent with the parts that work beside it. Only the agent and its ledger decide access.
type Daemon struct {
	Sealer   *sealing.Sealer
	Reporter *report.Reporter
	Follower *follow.Follower
	Agent    *agent.Agent
	Monitor  *health.Monitor
}

// New creates the parts and connects them. The caller must close the Reporter, before it closes the ledger.
func New(ctx context.Context, l *ledger.Ledger, c Config) (*Daemon, error) {
	c.Sealer.Host = l
	c.Sealer.Identity = l.Enrolment().Identity
	sealer, err := sealing.New(c.Sealer)
	if err != nil {
		return nil, err
	}

	c.Reporter.Host = l
	c.Reporter.Identity = l.Enrolment().Identity
	c.Reporter.BreakglassFiles.Logs = sealer.BreakglassLogs
	c.Reporter.Accepted = func() []hostprivileges.Privilege { return health.AcceptedPrivileges(l.Snapshot().Findings.All) }
	reporter, err := report.New(c.Reporter)
	if err != nil {
		return nil, err
	}

	c.Follower.Ledger = l
	c.Follower.Reports = reporter
	c.Follower.Chunks = sealer
	follower := follow.New(c.Follower)

	var monitor *health.Monitor
	c.Agent.IsChecked = func() bool { return monitor.IsChecked() }
	c.Agent.Ledger = l
	c.Agent.Observer = observers{reporter, sealer}
	c.Agent.Recorder = sealer
	c.Agent.Connection = follower
	c.Agent.StateChanged = follower.Connected()
	a, err := agent.New(ctx, c.Agent)
	if err != nil {
		reporter.Close()
		return nil, err
	}

	c.Monitor.Agent = a
	c.Monitor.Reports = reporter
	c.Monitor.Checks.Repair = a.RepairEtc
	c.Monitor.Publish = follower.Publish
	c.Monitor.Changed = follower.Connected()
	monitor = health.New(c.Monitor)
	return &Daemon{sealer, reporter, follower, a, monitor}, nil
}

// Run runs the daemon's components and the given tasks, and answers queries on the sockets, until ctx ends. It does not
// run d.Follower, which connects to the brokers; the caller decides when to do that.
func (d *Daemon) Run(ctx context.Context, sockets agent.Sockets, tasks ...func(context.Context)) error {
	// The Reporter and the Sealer (which stores session recordings) get their own context. They stop only after the
	// agent has, so that they still handle the agent's last events.
	reporting, stopReporting := context.WithCancel(context.WithoutCancel(ctx))
	var reports sync.WaitGroup
	reports.Go(func() { d.Reporter.Run(reporting, d.Agent) })
	reports.Go(func() { d.Sealer.Run(reporting, d.Agent, d.Reporter) })
	defer reports.Wait()
	defer stopReporting()

	sockets.Status = d.Monitor.Status
	tasks = append(tasks, d.Monitor.Run, func(ctx context.Context) { d.Reporter.Watch(ctx, d.Agent) })
	return d.Agent.Run(ctx, sockets, tasks...)
}

// IsIdle reports whether no session is open, and the brokers have every report and recording.
func (d *Daemon) IsIdle() bool {
	return len(d.Agent.Sessions()) == 0 && d.Sealer.Stats().Used == 0 && d.Reporter.IsIdle()
}

// observers passes the agent's events to the Reporter. It also passes new sessions to the Sealer, which encrypts
// session recordings and has to know which recordings to expect.
type observers struct {
	*report.Reporter
	sealer *sealing.Sealer
}

func (o observers) SessionOpened(s system.Session) {
	o.Reporter.SessionOpened(s)
	o.sealer.SessionOpened(s)
}
