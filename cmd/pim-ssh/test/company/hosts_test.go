//go:build root && slow

package company

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/test/clitest"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/agent"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/doctor"
	"pim-ssh/pam/doctor/health"
	"pim-ssh/pam/finding"
	hostfollow "pim-ssh/pam/follow"
	"pim-ssh/pam/hostd"
	"pim-ssh/pam/hosttest"
	hostjoin "pim-ssh/pam/join"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/pool"
	"pim-ssh/pam/privileges"
	"pim-ssh/pam/recording/sealing"
	"pim-ssh/pam/report"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/uplink/link"
	"pim-ssh/pam/uplink/uplinktest"
)

// companyHost is a machine with the real agent, ledger, reporter and uplink, but without systemd or sshd.
type companyHost struct {
	*hosttest.Machine
	c           *company
	name, tier  string
	address     string
	machineID   string
	key         statement.Key
	uplink      link.Uplink
	pool        *pool.Machine // nil if the host is not in a pool
	installed   time.Time
	removed     time.Time   // forever, until the host is removed
	reported    []period    // periods in which it is known to have delivered a report
	heldSession *realAccess // a console session from its time offline that it has yet to report
	isOnline    bool
	isClone     bool
	ledger      *ledger.Ledger
	agent       *agent.Agent
	reporter    *report.Reporter
	follower    *hostfollow.Follower
	disconnect  func()
	stop        func()
}

// newMachine returns a host that has not enrolled.
func (c *company) newMachine(name, tier string) *companyHost {
	h := &companyHost{c: c, name: name, tier: tier, key: clitest.PublicKey(c.t, clitest.NewKey(c.t)), uplink: uplinktest.Start(c.t),
		installed: c.now(), Machine: &hosttest.Machine{T: c.t, Dir: c.newDir(name), Clock: &hosttest.FakeClock{}, BootID: "boot",
			Log: &hosttest.Journal{}, Units: hosttest.NewCgroupUnits(c.t)}}
	h.address = c.addressOf(name)
	h.machineID = h.Dir
	h.removed = forever
	h.Clock.Set(time.Until(c.now()), c.passed)
	h.StartKeyFetcher()
	h.Enforce()
	c.must(os.Mkdir(h.Dir+"/run", 0o755))
	return h
}

// install creates a host and enrols it with a join code, as pim-hostd join does.
func (c *company) install(name, tier, code string) error {
	return c.enrol(c.newMachine(name, tier), code)
}

func (c *company) enrol(h *companyHost, code string) error {
	c.trace("%s# pim-hostd join CODE --enforce", h.name)
	line, err := invite.Read(code, nil)
	c.must(err)
	c.await("the brokers stay unavailable", func() error {
		c.unlocked(func() { err = h.join(line) })
		if broker.KindOf(err) == broker.Unavailable {
			return err
		}
		return nil
	})
	if err != nil {
		return err
	}
	c.hosts[h.name] = h
	c.history.machines = append(c.history.machines, h)
	h.start()
	scanned := filepath.Join(h.Dir, "host", storage.StandingPrivilegesFile)
	wait.For(c.t, "the agent's first scan", func() bool { return clitest.Exists(scanned) })
	if !c.isRestoring {
		c.checkHostList()
	}
	return nil
}

func (h *companyHost) join(line invite.Line) error {
	ctx, cancel := context.WithTimeout(h.T.Context(), time.Minute)
	defer cancel()
	m := hostjoin.Machine{AgentDir: h.AgentDir(), Uplink: h.uplink, ID: h.id(), Random: rand.Reader, Clock: h.clocks(),
		Log: h.Log.Logger(), KeyType: statement.Ed25519, HostKeys: h.hostKeys}
	if h.isClone {
		m.Replacement = &hostjoin.Replacement{RunDir: h.Dir + "/run", IsEnforcing: true,
			Confirm: func(*storage.AgentDir) error { return nil }}
	}
	invitation, err := m.Fetch(ctx, line)
	if err != nil {
		return err
	}
	if err := m.Replace(ctx, &invitation); err != nil {
		return err
	}
	if invitation.Pool == "" {
		return m.Enrol(ctx, invitation)
	}
	chain, key, err := invitation.PoolFiles()
	h.c.must(err)
	settings := pool.Settings{Name: invitation.Pool, Chain: h.Dir + "/pool.chain", Key: h.Dir + "/pool.key",
		Address: h.address, KeyType: m.KeyType}
	h.c.write(settings.Chain, string(chain))
	h.c.write(settings.Key, string(key))
	h.pool = &pool.Machine{Settings: settings, AgentDir: m.AgentDir, RunDir: h.Dir + "/run", Uplink: m.Uplink, ID: m.ID,
		Hostname: h.name, HostKeys: m.HostKeys, Clock: m.Clock, Random: m.Random, Log: m.Log,
		Addresses: func() []netip.Addr { return nil }, Start: func(context.Context) error { return nil }}
	return h.pool.Enrol(ctx, true)
}

// runPoolTimers does the work of pim-hostd-pool.timer on each online pool host: it renews the host's token if necessary.
func (c *company) runPoolTimers() {
	for _, h := range c.onlineHosts() {
		if h.pool == nil {
			continue
		}
		if err := h.pool.Enrol(c.t.Context(), false); err != nil {
			h.pool.Log.Warn("cannot renew the token", "error", err)
		}
	}
}

func (h *companyHost) id() statement.Hash { return statement.HashOf([]byte(h.machineID)) }

func (h *companyHost) hostKeys(context.Context) ([]statement.Key, error) {
	return []statement.Key{h.key}, nil
}

// clocks returns the host's clock with timers limited to one second, so that the host reconnects quickly.
func (h *companyHost) clocks() clock.Clock {
	clocks := h.Clock.Clock()
	clocks.After = func(d time.Duration) <-chan time.Time { return time.After(min(d, time.Second)) }
	return clocks
}

// start runs the host's agent, and connects it to the brokers.
func (h *companyHost) start() {
	c := h.c
	agentDir := h.AgentDir()
	l, err := ledger.Open(ledger.Config{AgentDir: agentDir, RunDir: h.Dir + "/run", EnforcingDir: h.Dir + "/enforcing",
		MachineID: h.id(), BootID: h.BootID, Limits: ledger.DefaultLimits(), Clock: h.Clock.Clock(), Random: rand.Reader,
		Log: h.Log.Logger(), KeyFetcher: h.KeyFetcher()})
	c.must(err)
	daemon, err := hostd.New(c.t.Context(), l, h.daemonConfig(l, agentDir))
	c.must(err)
	sockets, err := agent.ListenOwn(h.Dir+"/pam", h.Dir+"/principals", 0)
	c.must(err)

	serving, stopServing := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := daemon.Run(serving, sockets); err != nil {
			c.t.Error(err)
		}
	})
	h.ledger = l
	h.agent = daemon.Agent
	h.reporter = daemon.Reporter
	h.follower = daemon.Follower
	h.isOnline = true
	h.connect()

	h.stop = sync.OnceFunc(func() {
		h.disconnect()
		stopServing()
		running.Wait()
		daemon.Reporter.Close()
		l.Close()
		h.isOnline = false
	})
	c.t.Cleanup(h.stop)
}

// daemonConfig returns the configuration of pim-hostd, with stubs for the parts that write, check or scan /etc.
func (h *companyHost) daemonConfig(l *ledger.Ledger, agentDir *storage.AgentDir) hostd.Config {
	clocks := h.Clock.Clock()
	log := h.Log.Logger()
	runDir := h.Dir + "/run"
	ownProcs, err := agent.OwnProcs(h.Units.Trees)
	h.c.must(err)
	checkAddresses := func(context.Context) ([]finding.Finding, error) {
		state := doctor.HostState{Chain: l.Snapshot().Chain, Host: l.Host(), AgentDir: h.Dir + "/host",
			Addresses: l.Enrolment().TokenBody.Addresses}
		return doctor.CheckAddresses(state, []netip.Addr{netip.MustParseAddr(h.address)}), nil
	}

	return hostd.Config{
		Sealer: sealing.Config{AgentDir: agentDir, BootID: h.BootID, Clock: clocks, Log: log},
		Reporter: report.Config{
			AgentDir: agentDir, Clock: h.clocks(), Log: log, BootID: h.BootID, Lookup: hosttest.LookupUID,
			Scan: func(context.Context) (privileges.Scan, error) { return privileges.Scan{}, nil },
		},
		Follower: hostfollow.Config{
			AgentDir: agentDir, Uplink: h.uplink, MachineID: h.id(), HostKeys: h.hostKeys, Clock: h.clocks(), Log: log,
		},
		Agent: agent.Config{
			AgentDir: agentDir, Units: h.Units, Names: h.NameService(), Clock: clocks, Log: log,
			RunDir: runDir, BootID: h.BootID, OwnProcs: ownProcs, Lookup: hosttest.LookupUID,
			Tools:       sudoers.Tools{Visudo: "/usr/sbin/visudo", Cvtsudoers: "/usr/bin/cvtsudoers", Sudoers: h.Dir + "/sudoers"},
			Exempt:      func() []statement.Account { return nil },
			ApplyPolicy: func(context.Context) error { return nil },
		},
		Monitor: health.Config{
			Clock: clocks, Log: log, RunDir: runDir, Version: "0.7.0",
			Checks: health.Checks{Fingerprint: func() string { return "" }, Rest: checkAddresses},
		},
	}
}

func (h *companyHost) connect() {
	ctx, cancel := context.WithCancel(context.Background())
	var following sync.WaitGroup
	following.Go(func() { h.follower.Run(ctx) })
	h.ledger.Changed().Set() // wakes the agent
	h.disconnect = func() {
		cancel()
		following.Wait()
	}
}

// goOffline disconnects the host but leaves its agent running. To reconnect it, call stop and then switchOn.
func (h *companyHost) goOffline() {
	h.c.trace("# %s is offline", h.name)
	h.disconnect()
	h.isOnline = false
}

// switchOn starts the host if it is not online, and waits until host list shows it as ready.
func (h *companyHost) switchOn() {
	if !h.isOnline {
		h.c.trace("# %s is switched on", h.name)
		h.start()
		h.c.checkHostList()
		if h.heldSession != nil {
			h.heldSession = nil
			h.c.awaitReports(h)
		}
	}
}

func (c *company) onlineHosts() []*companyHost {
	return slices.DeleteFunc(slices.Collect(maps.Values(c.hosts)), func(h *companyHost) bool { return !h.isOnline })
}

// admits asks the agent, as sshd does, whether a certificate may log in as root.
func (h *companyHost) admits(certificate string) error {
	c := h.c
	key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(certificate))
	c.must(err)
	ca := key.(*ssh.Certificate).SignatureKey
	connection, err := net.Dial("unix", h.Dir+"/principals")
	c.must(err)
	defer connection.Close()
	c.must(wire.WriteQuestion(connection, &wire.Principals{Account: "root", KeyType: key.Type(),
		Certificate: base64.StdEncoding.EncodeToString(key.Marshal()), CA: base64.StdEncoding.EncodeToString(ca.Marshal())}))
	answer, err := wire.ReadAnswer(connection)
	c.must(err)
	if !answer.Allow {
		return fmt.Errorf("%s refuses the login: %s", h.name, answer.Text)
	}
	return nil
}

// awaitReports waits until a host has noticed the last clock jump and has sent all its reports. It checks with every
// broker, because a broker shows the status from the host's previous connection for a few more real seconds. A broker
// whose clock is wrong is left out, because it refuses every call.
func (c *company) awaitReports(h *companyHost) {
	for _, b := range c.brokers {
		if time.Duration(b.clock.Load()) == c.passed {
			c.awaitReportsAt(b, h)
		}
	}
}

func (c *company) awaitReportsAt(b *companyBroker, h *companyHost) {
	identity, err := storage.PublicKey(h.ledger.Enrolment().Identity)
	c.must(err)
	operator := *c.as(c.operator).User
	operator.Env = maps.Clone(operator.Env)
	operator.Env["PIM_SSH_BROKER"] = b.address
	c.await("a host does not confirm that it has sent its reports", func() error {
		if c.brokers[b.name] != b { // a concurrent step has removed this broker
			return nil
		}
		ctx := c.t.Context()
		connection, err := operator.CommandEnv().Connect(ctx)
		if err != nil {
			return err
		}
		defer connection.Close()
		brokers, err := connection.API(ctx)
		c.must(err)
		views, err := brokers.HostStates(ctx, statement.HostName(h.name))
		if err != nil || len(views) == 0 || views[0].State.Tally == nil {
			return cmp.Or(err, errors.New("the host's status has no report count"))
		}
		count, err := hoststate.OpenReportCount(*views[0].State.Tally, identity)
		if err != nil {
			return err
		}
		h.reporter.Flush()
		if c.now().Sub(count.At.Std()) > time.Minute || h.reporter.HasWaiting() {
			return fmt.Errorf("the host's report count is stale, or it has unsent reports: %+v", count)
		}
		return nil
	})
}
