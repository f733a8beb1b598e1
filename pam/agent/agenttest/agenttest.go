// Package agenttest starts a real agent on a hosttest.Machine, for the tests of packages that work beside the agent.
// The caller brings the observer, so that the tests of pam/report can use it too.
package agenttest

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"sync"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/uplink/uplinktest"
)

// New returns an agent that has recovered and does not run yet. No broker answers it.
func New(m *hosttest.Machine, newObserver func(*agent.Agent) (agent.Observer, error)) *agent.Agent {
	m.T.Helper()
	ownProcs, err := agent.OwnProcs(m.Units.Trees)
	if err != nil {
		m.T.Fatal(err)
	}
	a, err := agent.New(m.T.Context(), agent.Config{
		Spool: m.Spool(), RunDir: filepath.Join(m.Dir, "run"), EnforcingDir: filepath.Join(m.Dir, "enforcing"),
		MachineID: agent.HashMachineID("m1"), BootID: m.BootID, Clock: m.Clock.Clock(), Random: rand.Reader,
		Log: m.Log.Logger(), Units: m.Units, Names: m.NameService(), OwnProcs: ownProcs,
		Tools:  sudoers.Tools{Visudo: "/usr/sbin/visudo", Cvtsudoers: "/usr/bin/cvtsudoers"},
		Lookup: hosttest.LookupUID, Helper: hosttest.HelperUID, Exempt: func() []statement.Account { return nil },
		Broker: "127.0.0.1:1", HostKeys: hosttest.ReadHostKeys, NewObserver: newObserver,
		Uplink: uplinktest.Start(m.T),
	})
	if err != nil {
		m.T.Fatal(err)
	}
	m.T.Cleanup(func() { _ = a.Close() })
	return a
}

// Run runs an agent until the test ends or calls stop. It returns the directory of pam.sock and principals.sock, which
// every account may search.
func Run(m *hosttest.Machine, a *agent.Agent) (socketDir string, stop func()) {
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
		_ = a.Close()
	})
	m.T.Cleanup(stop)
	return dir, stop
}
