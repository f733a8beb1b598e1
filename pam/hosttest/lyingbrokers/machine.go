package lyingbrokers

import (
	"context"
	"crypto/rand"
	"encoding/json/v2"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/report"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
	"pim-ssh/pam/uplink/link"
)

// Agent is the agent under test. It does nothing in the background: the simulation drives it.
type Agent interface {
	// RunLoop runs the agent's main loop until there is no more work, and returns how long the loop would then sleep.
	RunLoop() time.Duration
	// Ask answers a question of sshd or sudo, from a process that has only just started.
	Ask(wire.Question, *system.Peer) Reply
	// AskLate is like Ask, for a sudo that started earlier and may have read rules that have since been removed.
	AskLate(wire.Question, *system.Peer) Reply
	// TakeCommand answers pim-record when it asks for the approved command of its session.
	TakeCommand(*system.Peer) (s system.Session, c statement.Command, isNew bool, err error)
	// Stop closes the agent's files, and leaves everything else as a crash would.
	Stop()
}

// Reply is the agent's answer to a question from sshd or sudo. If the agent started a session, Reply describes that
// too.
type Reply struct {
	wire.Answer
	Grants []broker.Stem              // the grants that the session belongs to
	Begin  func(as statement.Account) // tells the agent that sudo is starting a command in the session
}

// Parts holds the dependencies from which an Agent is built.
type Parts struct {
	Ledger   *ledger.Ledger
	AgentDir *storage.AgentDir
	Reporter *report.Reporter
	Units    *Systemd
	Clock    clock.Clock
	Log      *slog.Logger
	Lookup   func(statement.Account) (uint32, error)
	Exempt   func() []statement.Account

	RunDir, BootID, Getent string
}

// bootStart is the value of the simulated boottime clock right after a boot.
//
// The agent checks whether a process started before a key was blocked. In this test, the process's start time comes
// from the real clock, and the block's time from the simulated clock. Starting the simulated clock at 20 years makes
// every process older than every block, whatever the real machine's uptime.
const bootStart = 20 * 365 * 24 * time.Hour

// machine is the host under attack.
type machine struct {
	env      *environment
	newAgent func(Parts) (Agent, error)
	dir      string
	limits   ledger.Limits
	systemd  *Systemd
	exempt   []statement.Account // the accounts that host.yaml exempts

	trueTime time.Time
	skew     time.Duration // how far the host's wall clock is ahead of trueTime
	boot     time.Duration
	boots    int

	// These are nil while the agent is stopped.
	agent    Agent
	ledger   *ledger.Ledger
	receiver *ledger.Receiver
	stream   *ledger.Stream // also nil while the agent runs but is not connected to a broker

	sessions []*session
	paused   *session // a sudo that has chosen its rule, and has not asked PAM yet
}

func newMachine(env *environment, newAgent func(Parts) (Agent, error), files map[string][]byte) *machine {
	name := fmt.Sprint("machine-", env.machines.Add(1))
	m := &machine{env: env, newAgent: newAgent, dir: filepath.Join(env.dir, name), limits: ledger.DefaultLimits(),
		boot: bootStart}
	m.systemd = &Systemd{machine: m, cgroup: env.cgroup.Child(name), units: map[broker.Stem]*unit{}}
	check(m.systemd.cgroup.Make())
	check(os.MkdirAll(filepath.Join(m.dir, "enforcing"), 0o700))
	agentDir := m.agentDir()
	for path, data := range files {
		check(os.WriteFile(agentDir.Path(path), data, 0o600))
	}
	return m
}

func (m *machine) remove() {
	m.stopAgent()
	m.systemd.stopAll()
	m.findSessions()
	m.systemd.cgroup.Remove()
	check(os.RemoveAll(m.dir))
}

var discard = slog.New(slog.DiscardHandler)

func (m *machine) clock() clock.Clock {
	return clock.Clock{Wall: func() time.Time { return m.trueTime.Add(m.skew) },
		Boot: func() time.Duration { return m.boot }, After: time.After}
}

// now returns the true time, which users put in the messages that they sign.
func (m *machine) now() statement.Time { return statement.TimeOf(m.trueTime) }

// wall returns the time on the host's wall clock.
func (m *machine) wall() statement.Time { return statement.TimeOf(m.trueTime.Add(m.skew)) }

func (m *machine) pass(d time.Duration) {
	m.trueTime = m.trueTime.Add(d)
	m.boot = m.boot + d
	m.systemd.fireTimers()
}

func (m *machine) runDir() string { return filepath.Join(m.dir, "run") }

func (m *machine) statePath(parts ...string) string {
	return filepath.Join(m.dir, "host", filepath.Join(parts...))
}

func (m *machine) agentDir() *storage.AgentDir {
	return must(storage.NewAgentDir(m.statePath(), discard, m.clock().Wall))
}

func (m *machine) keyFetcher() link.KeyFetcher { return link.KeyFetcher{Socket: m.dir + "/keyfetch"} }

func (m *machine) startAgent() (err error) {
	p := Parts{AgentDir: m.agentDir(), Units: m.systemd, Clock: m.clock(), Log: discard, Lookup: lookupUID,
		RunDir: m.runDir(), BootID: fmt.Sprint("boot-", m.boots), Getent: m.env.getent,
		Exempt: func() []statement.Account { return m.exempt }}
	p.Ledger, err = ledger.Open(ledger.Config{AgentDir: p.AgentDir, RunDir: p.RunDir, MachineID: hosttest.MachineID,
		EnforcingDir: filepath.Join(m.dir, "enforcing"), BootID: p.BootID, KeyFetcher: m.keyFetcher(), Limits: m.limits,
		Clock: p.Clock, Random: rand.Reader, Log: discard})
	if err != nil {
		return err
	}

	p.Reporter = must(report.New(report.Config{Host: p.Ledger, Identity: p.Ledger.Enrolment().Identity, AgentDir: p.AgentDir,
		Clock: p.Clock, Log: discard}))
	agent, err := m.newAgent(p)
	if err != nil {
		check(p.Ledger.Close())
		return err
	}

	m.agent = agent
	m.ledger = p.Ledger
	m.receiver = p.Ledger.NewReceiver(p.Reporter, func(statement.Restore, uint64) {})
	return nil
}

func (m *machine) stopAgent() {
	// Discard any sudo run that is paused before its PAM check. The next agent would compare that process's start time
	// with a real file's timestamp, which would make the test nondeterministic.
	if m.paused != nil {
		m.env.release(m.paused.process)
		m.paused = nil
	}
	if m.agent != nil {
		m.agent.Stop()
		check(m.ledger.Close())
		m.agent = nil
		m.ledger = nil
		m.receiver = nil
		m.stream = nil
	}
}

// reboot simulates a power cut, and leaves the agent stopped. The boottime clock restarts at an unrelated value, so
// readings from different boots cannot be compared.
func (m *machine) reboot() {
	m.stopAgent()
	m.systemd.stopAll()
	check(os.RemoveAll(m.runDir()))
	m.boots++
	m.boot = bootStart + time.Duration(m.boots%2)*30*24*time.Hour
}

// fetchKeys makes the ledger fetch an identity provider's keys from a fake pim-keyfetch, which returns these keys.
func (m *machine) fetchKeys(issuer statement.IssuerName, keys []idtoken.Key) {
	address := &net.UnixAddr{Name: m.keyFetcher().Socket}
	listener := must(net.ListenUnix("unix", address))
	defer listener.Close()

	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			// openPipe below connects to this socket too, but sends nothing. Answer only the ledger's real call.
			if _, err := conn.Read(make([]byte, 1)); err == nil {
				_, _, _ = link.Read(conn, 1<<20)
				_ = link.Write(conn, link.KindDone, must(json.Marshal(keys)))
			}
			conn.Close()
		}
	}()

	openPipe := func(context.Context, statement.IssuerName) (*net.UnixConn, error) {
		pipe, err := net.DialUnix("unix", nil, address)
		if err == nil {
			err = pipe.CloseWrite()
		}
		return pipe, err
	}
	check(m.ledger.FetchKeys(context.Background(), issuer, openPipe))
}
