// Package agenttest starts a real agent on a hosttest.Machine, for testing the packages that run alongside the agent.
// The caller supplies the Reporter, so that pam/report's tests can import this package without an import cycle.
package agenttest

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"sync"

	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/follow"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/sudoers"
)

// Reporter receives the events of the agent, and those of pam/follow, its connection to the brokers.
type Reporter interface {
	agent.Observer
	follow.Reports
}

// Agent is an agent with its ledger.
type Agent struct {
	*agent.Agent
	ledger   *ledger.Ledger
	reporter Reporter
}

// New returns an agent that has loaded its saved state but is not running yet. It connects to no broker. The sudo rules
// that it writes turn on sudo's logging only if m.Dir contains a file named "sudoers". Each edit can change
// the agent's configuration.
func New(m *hosttest.Machine, newReporter func(*ledger.Ledger, *storage.AgentDir) (Reporter, error),
	edits ...func(*agent.Config)) *Agent {
	m.T.Helper()
	must := func(err error) {
		m.T.Helper()
		if err != nil {
			m.T.Fatal(err)
		}
	}

	files := m.AgentDir()
	runDir := filepath.Join(m.Dir, "run")
	clocks := m.Clock.Clock()
	log := m.Log.Logger()
	l, err := ledger.Open(ledger.Config{AgentDir: files, RunDir: runDir, EnforcingDir: filepath.Join(m.Dir, "enforcing"),
		MachineID: hosttest.MachineID, BootID: m.BootID, Limits: ledger.DefaultLimits(), Clock: clocks, Random: rand.Reader,
		Log: log})
	must(err)
	m.T.Cleanup(func() { _ = l.Close() })

	reporter, err := newReporter(l, files)
	must(err)
	ownProcs, err := agent.OwnProcs(m.Units.Trees)
	must(err)

	config := agent.Config{
		Ledger: l, AgentDir: files, Observer: reporter, Units: m.Units, Names: m.NameService(), Clock: clocks, Log: log,
		Connection: follow.New(follow.Config{Ledger: l, AgentDir: files, Reports: reporter, Clock: clocks, Log: log}),
		Tools: sudoers.Tools{Visudo: "/usr/sbin/visudo", Cvtsudoers: "/usr/bin/cvtsudoers",
			Sudoers: filepath.Join(m.Dir, "sudoers"), Log: files.Path("sudo.json")},
		RunDir: runDir, BootID: m.BootID, OwnProcs: ownProcs, Helper: hosttest.HelperUID,
		Lookup: hosttest.LookupUID, Exempt: func() []statement.Account { return nil },
	}
	for _, edit := range edits {
		edit(&config)
	}
	a, err := agent.New(m.T.Context(), config)
	must(err)
	return &Agent{a, l, reporter}
}

// TakeBeat simulates a heartbeat from a broker.
func (a *Agent) TakeBeat() error { return a.take(watch.Frame{Beat: a.Snapshot().Now()}) }

// TakePolicy simulates a policy revision from a broker.
func (a *Agent) TakePolicy(p statement.Proof) error { return a.take(watch.Frame{Policy: &p}) }

func (a *Agent) take(frame watch.Frame) error {
	return a.ledger.NewReceiver(a.reporter, func(statement.Restore, uint64) {}).NewStream(false, nil).Take(frame)
}

// Run runs an agent until the test ends or calls stop. It returns the directory that contains pam.sock and
// principals.sock. All accounts can enter that directory.
func Run(m *hosttest.Machine, a *Agent) (socketDir string, stop func()) {
	m.T.Helper()
	dir, err := os.MkdirTemp("", "pim") // the path of a socket must be short
	if err != nil {
		m.T.Fatal(err)
	}
	m.T.Cleanup(func() { _ = os.RemoveAll(dir) })

	sockets, err := agent.ListenOwn(filepath.Join(dir, "pam.sock"), filepath.Join(dir, "principals.sock"), 0)
	if err := errors.Join(err, os.Chmod(dir, 0o755)); err != nil {
		m.T.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- a.Run(ctx, sockets) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			m.T.Errorf("agent: %v", err)
		}
		_ = a.ledger.Close()
	})
	m.T.Cleanup(stop)
	return dir, stop
}
