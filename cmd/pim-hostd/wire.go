package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"golang.org/x/sys/unix"

	"pim-ssh/broker/statement"
	"pim-ssh/cmd/internal/program"
	"pim-ssh/pam/accounts"
	"pim-ssh/pam/agent"
	"pim-ssh/pam/agent/daemons"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/doctor/health"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/expiry"
	"pim-ssh/pam/follow"
	"pim-ssh/pam/groups"
	"pim-ssh/pam/hostd"
	"pim-ssh/pam/join"
	"pim-ssh/pam/recording/protocol"
	"pim-ssh/pam/recording/sealing"
	"pim-ssh/pam/report"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/storage/reserve"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/sudorequest"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/filewatch"
	"pim-ssh/pam/system/pids"
	"pim-ssh/pam/system/sshd"
	"pim-ssh/pam/system/sshd/hostkeys"
	"pim-ssh/pam/uplink/link"
)

// Paths on a host. They must match the paths in the PAM module's C code, the systemd units and the drop-in
// configuration files.
const (
	configFile       = "/etc/pim-ssh/host.yaml"
	stateDir         = "/var/lib/pim-ssh"
	agentDirPath     = stateDir + "/host"
	enforcingDir     = stateDir + "/enforcing"
	runDir           = "/run/pim-ssh"
	enforceLock      = runDir + "/enforce.lock"
	pamSocket        = runDir + "/pam.sock"
	principalsSocket = runDir + "/principals.sock"
	askSocket        = runDir + "/ask.sock"
	helperAccount    = "pim-principals"
	cgroupRoot       = "/sys/fs/cgroup"
)

var random = rand.Reader

// runSpace is the space that the agent reserves in /run. It is nil in the other commands.
var runSpace *reserve.Headroom

var uplink = link.Uplink{Socket: runDir + "/uplink.sock"}

var breakglassFiles = report.BreakglassFiles{Dir: configfiles.BreakglassDir, Spare: runDir + "/entries", Recordings: configfiles.RecordingsDir,
	Cgroups: cgroupRoot}

var tools = func() sudoers.Tools {
	sudo := enforce.SudoTools(platform.Sudo)
	sudo.Log = runDir + "/sudo.json"
	return sudo
}()

func openAgentDir(log *slog.Logger) (*storage.AgentDir, error) {
	if err := os.MkdirAll(stateDir, 0o755); err != nil {
		return nil, err
	}
	return storage.NewAgentDir(agentDirPath, log, time.Now)
}

func clockOf(id int32) func() time.Duration {
	return func() time.Duration {
		var t unix.Timespec
		if err := unix.ClockGettime(id, &t); err != nil {
			panic("clock " + strconv.Itoa(int(id)) + ": " + err.Error()) // every supported kernel has these clocks
		}
		return time.Duration(t.Nano())
	}
}

// The agent creates reservedThreads OS threads at startup. Each thread needs a process ID, and the machine may run out
// of those later. Up to maxProcessors threads run Go code at once. The others are for system calls that block, for
// example on a hung disk or name service.
const (
	maxProcessors   = 4
	reservedThreads = 40
)

// run assembles the agent and runs it until SIGTERM or SIGINT. Stopping the agent does not end users' sessions, because
// they run in other systemd units.
//
// This function only connects the components. Packages ledger and agent make the access decisions, and use the other
// components through small interfaces.
func run(ctx context.Context) error {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	runtime.GOMAXPROCS(min(runtime.GOMAXPROCS(0), maxProcessors))
	pids.ReserveThreads(reservedThreads)

	var name atomic.Value
	name.Store("")
	log := withQueue(program.NewHostLog(func() string { return name.Load().(string) }))
	m, err := readMachine(log)
	if err != nil {
		return err
	}
	config, configErr := currentConfig(configFile, lastConfig) // doctor reports the error
	if configErr == nil {
		save := func() error { return saveConfig(configFile, lastConfig) }
		if err := new(storage.Waiter).Do(save); err != nil {
			log.Error("cannot save the fallback copy of host.yaml", "error", err)
		}
	}
	clocks := clock.Clock{Wall: time.Now, Boot: clockOf(unix.CLOCK_BOOTTIME), After: time.After}
	pause := switchIdentity(ctx, newJoinMachine(config, m.agentDir, m.id, log))

	l, err := ledger.Open(ledger.Config{
		AgentDir:     m.agentDir,
		RunDir:       runDir,
		EnforcingDir: enforcingDir,
		MachineID:    m.id,
		BootID:       m.bootID,
		Hierarchies:  m.cgroups,
		Limits:       ledger.DefaultLimits(),
		Clock:        clocks,
		Random:       random,
		Log:          log,
		KeyFetcher:   link.KeyFetcher{Socket: runDir + "/keyfetch.sock"},
	})
	if err != nil {
		return err
	}
	defer l.Close()
	// Reserve emergency space in /run. This must come after ledger.Open, which takes the lock that keeps a second agent
	// from running.
	runSpace = reserve.NewHeadroom(runDir)
	name.Store(string(l.Host().Name))

	if err := prepareSudoLog(tools.Log, m.agentDir); err != nil {
		log.Error("cannot prepare sudo's log; commands may be reported as they were typed", "error", err)
	}
	recorders, err := agent.Listen(protocol.Socket, -1, 0o666)
	if err != nil {
		log.Error("cannot listen for pim-record; sessions are not recorded", "error", err)
	}
	var parts hostd.Config
	parts.Sealer = sealing.Config{
		AgentDir: m.agentDir,
		Socket:   recorders,
		BootID:   m.bootID,
		Clock:    clocks,
		Log:      log,
	}

	parts.Reporter = report.Config{
		AgentDir:          m.agentDir,
		Clock:             clocks,
		Log:               log,
		RunDir:            runDir,
		SudoLog:           tools.Log,
		BreakglassFiles:   breakglassFiles,
		BootID:            m.bootID,
		RefusedCustodians: new(refusedLogins).read,
		BreakglassWatch:   new(filewatch.Watch),
		Scan:              scanInUnit,
		Lookup:            m.users.Lookup,
	}

	hostKeys := hostkeys.Reader{Server: sshd.Server{SSH: platform.SSH}, Watch: new(filewatch.Watch)}
	parts.Follower = follow.Config{
		AgentDir:  m.agentDir,
		Uplink:    config.uplink(),
		Broker:    config.Broker,
		MachineID: m.id,
		HostKeys:  hostKeys.Read,
		Clock:     clocks,
		Log:       log,
	}

	programs := platform.Programs
	exempt := newExemptions(configFile, lastConfig, log)
	parts.Agent = agent.Config{
		AgentDir: m.agentDir,
		Tools:    tools,
		Clock:    clocks,
		Log:      log,
		Units: expiry.Systemd{
			Hierarchies: m.cgroups,
			Monotonic:   clockOf(unix.CLOCK_MONOTONIC),
			Watch:       &filewatch.Watch{},
			Sleep:       programs.Sleep,
			Systemctl:   programs.Systemctl,
			Rm:          programs.Rm,
		},
		Names: groups.NameService{
			Getent: programs.Getent,
			ID:     programs.ID,
			Switch: "/etc/nsswitch.conf",
			Cache:  "/run/nscd/socket",
			UserDB: enforce.UserDBDir,
		},
		RunDir:            runDir,
		BreakglassCgroups: string(m.cgroups[0]) + "/system.slice/pim-breakglass@*",
		ContainerClients:  daemons.ContainerClients(),
		PackageManagers:   platform.Packages.Managers,
		PackageJournal:    platform.Packages.Journal,
		PackageRepair:     platform.Packages.Repair,
		RunSpace:          runSpace,
		BootID:            m.bootID,
		OwnProcs:          m.ownProcs,
		Helper:            m.helper,
		Lookup:            m.users.Lookup,
		Exempt:            exempt.now,
		ExemptKeys:        exempt.keysNow,
		Accepts:           exempt.accepts,
		ApplyPolicy:       reapply,
		OwnAccounts:       ownAccounts{accounts.Machine},
		NameServiceHangs:  m.users.NameServiceHangs,
		Watchdog:          func() { notify(log, daemon.SdNotifyWatchdog) },
	}

	parts.Monitor = health.Config{
		Checks:  checks(clocks.Boot),
		Clock:   clocks,
		Log:     log,
		RunDir:  runDir,
		Version: version,
	}

	d, err := hostd.New(ctx, l, parts)
	if err != nil {
		return err
	}
	defer d.Reporter.Close()

	scrape := func() link.Metrics {
		return scrapeAgent(d.Agent, d.Reporter.Stats(), d.Sealer.Stats(), d.Monitor.State())
	}
	go serveMetrics(ctx, scrape, config.Metrics, log)

	sockets, err := listen(log)
	if err != nil {
		return err
	}

	tasks := []func(context.Context){d.Follower.Run}
	go m.users.ProbeNameService(ctx)
	asks, err := sudorequest.Listen(askSocket)
	if err != nil {
		log.Error("cannot listen for pim-ssh sudo; grants still work", "error", err)
	} else {
		server := sudorequest.New(sudorequest.Config{Agent: d.Agent, Report: d.Reporter.Put, Clock: clocks, Random: random, Log: log})
		tasks = append(tasks, func(ctx context.Context) { server.Serve(ctx, asks) })
	}

	reload := make(chan os.Signal, 1)
	signal.Notify(reload, syscall.SIGHUP)
	go func() {
		for range reload {
			d.Agent.Reload()
		}
	}()

	notify(log, daemon.SdNotifyReady)
	log.Info("serving", "host", l.Host().Name, "enforcing", l.IsEnforcing())
	isSwitching := false
	err = d.Run(ctx, sockets, append(tasks, func(ctx context.Context) {
		isSwitching = awaitSwitch(ctx, d, m.agentDir, pause)
		if isSwitching {
			stop() // systemd starts the agent again
		}
	})...)
	sendLastReports(d.Follower, log)
	if isSwitching && maySwitch(d, m.agentDir) { // a session may have begun meanwhile
		return errors.Join(err, join.AllowSwitch(m.agentDir, d.Reporter.LastNumber()))
	}
	return err
}

// machine holds the facts about this host that run reads once, at startup.
type machine struct {
	agentDir *storage.AgentDir
	id       statement.Hash
	bootID   string
	cgroups  []system.Hierarchy
	ownProcs string
	users    *system.UIDs
	helper   uint32 // uid of helperAccount
}

func readMachine(log *slog.Logger) (m machine, err error) {
	if m.agentDir, err = openAgentDir(log); err != nil {
		return m, err
	}
	if m.id, err = machineID(); err != nil {
		return m, err
	}
	bootID, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return m, err
	}
	m.bootID = strings.TrimSpace(string(bootID))

	m.users = system.NewUIDs(system.PasswdFile)
	if m.cgroups, err = system.Hierarchies(cgroupRoot); err != nil {
		return m, err
	}
	if m.ownProcs, err = agent.OwnProcs(m.cgroups); err != nil {
		return m, err
	}
	if m.helper, err = m.users.Lookup(helperAccount); err != nil {
		return m, fmt.Errorf("cannot find the account %s: %w: run systemd-sysusers to create it", helperAccount, err)
	}
	return m, nil
}

func machineID() (statement.Hash, error) {
	id, err := os.ReadFile("/etc/machine-id")
	if err != nil {
		return statement.Hash{}, err
	}
	return ledger.HashMachineID(string(id)), nil
}

// platform describes this host's Linux distribution.
var platform = enforce.DetectPlatform()
