package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/internal/program"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/doctor"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/join"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system/sshd"
	"pim-ssh/pam/system/sshd/hostkeys"
)

// How long join waits.
const (
	joinLimit    = 10 * time.Minute // timeout of the enrolment, including a pool host's wait for the network and the brokers
	contactLimit = time.Minute      // how long to wait for the agent to reach a broker
)

func joinHere(ctx context.Context, line invite.Line, keyType statement.KeyType, enforces, replaces, yes bool) (joined, error) {
	if os.Geteuid() != 0 {
		return joined{}, fmt.Errorf("join must run as root: %w", fs.ErrPermission)
	}
	if err := systemctl(ctx, "start", "pim-uplink.socket"); err != nil {
		return joined{}, fmt.Errorf("join requires systemd and the package %s: %w", platform.Packages.Host, err)
	}

	lock, err := enforce.Lock(enrolLock)
	if err != nil {
		return joined{}, err
	}
	defer lock.Close()

	m, err := joiningMachine(keyType)
	if err != nil {
		return joined{}, err
	}
	if replaces {
		// systemd retries an agent that cannot start every second, and restarts the uplink with it, in the middle of our calls.
		if systemctl(ctx, "is-active", "--quiet", "pim-hostd.service") != nil {
			_ = systemctl(ctx, "stop", "pim-hostd.service")
		}
		hostname, _ := os.Hostname() // on an error the name is empty, which a pool refuses
		m.Replacement = &join.Replacement{RunDir: runDir, IsEnforcing: enforce.Enforcing(), Hostname: hostname,
			Addresses: doctor.OwnAddresses,
			Confirm:   func(next *storage.AgentDir) error { return confirmEnrolment(ctx, next, !yes) }}
		if config, _ := readConfig(configFile); config.Pool != nil { // joiningMachine has reported any error
			m.Replacement.Address = config.Pool.Address
		}
	}

	if err := enrolWithJoinCode(ctx, m, line, enforces); err != nil {
		return joined{}, err
	}
	if next, isWaiting := m.NextEnrolment(line); isWaiting {
		identity, err := storage.PublicKey(next.Identity)
		return joined{next.Host.Name, next.Host.Labels, identity, doctor.Mode(), "pim-ssh host show " + string(next.Host.Name), true}, err
	}
	if err := awaitContact(ctx, m.AgentDir); err != nil {
		return joined{}, err
	}

	chain, host, err := m.AgentDir.Policy()
	if err != nil {
		return joined{}, err
	}
	held, err := m.AgentDir.LoadEnrolment()
	if err != nil {
		return joined{}, err
	}
	identity, err := storage.PublicKey(held.Identity)
	if err != nil {
		return joined{}, err
	}
	fmt.Fprintf(stdout, "enrolled as %s%s\n", host.Name, labels(host.Labels))

	if err := confirmEnrolment(ctx, m.AgentDir, enforces && !yes && !enforce.Enforcing()); err != nil {
		return joined{}, err
	}
	hasWayBack := chain.Current().Breakglass != nil
	if err := withLock(ctx, func(ctx context.Context) error { return setMode(ctx, enforces, hasWayBack) }); err != nil {
		return joined{}, err
	}
	return joined{host.Name, host.Labels, identity, doctor.Mode(), invite.SSHCommand(chain.Current(), host.Name, host.Labels), false}, nil
}

func joiningMachine(keyType statement.KeyType) (*join.Machine, error) {
	config, err := readConfig(configFile)
	if err != nil {
		return nil, err
	}
	config.Proxy = cmp.Or(config.Proxy, os.Getenv("PIM_SSH_PROXY"))
	log := program.NewLog()
	agentDir, err := openAgentDir(log)
	if err != nil {
		return nil, err
	}
	id, err := machineID()
	m := newJoinMachine(config, agentDir, id, log)
	m.KeyType = keyType
	return m, err
}

func newJoinMachine(config config, agentDir *storage.AgentDir, id statement.Hash, log *slog.Logger) *join.Machine {
	return &join.Machine{AgentDir: agentDir, ID: id, Uplink: config.uplink(), Broker: config.Broker, Random: random, Log: log,
		HostKeys: (&hostkeys.Reader{Server: sshd.Server{SSH: platform.SSH}}).Read, Clock: clock.Clock{Wall: time.Now, After: time.After}}
}

// enrolWithJoinCode fetches the invitation for a join code, checks the machine, writes host.yaml, enrols and starts the
// agent.
func enrolWithJoinCode(ctx context.Context, m *join.Machine, line invite.Line, enforces bool) error {
	ctx, cancel := context.WithTimeout(ctx, joinLimit)
	defer cancel()
	in, err := m.Fetch(ctx, line)
	toSave := in
	mayFallBack := line.Kind == invite.Host && m.Broker == "" && m.Uplink.Proxy == ""
	if broker.KindOf(err) == broker.Unavailable && mayFallBack && runsBroker(ctx) {
		// NAT or a firewall can keep a machine from reaching its own public address.
		_, port := hostaddr.Split(line.Address)
		m.Broker = "127.0.0.1:" + port
		fmt.Fprintf(stdout, "cannot reach %s; using the broker on this machine instead (if you add brokers later, "+
			"remove the setting broker from %s)\n", line.Address, configFile)
		in, err = m.Fetch(ctx, line)
		toSave = in
		toSave.Line.Address = m.Broker
	}
	if err != nil {
		return err
	}

	if in.Replaces != nil {
		return m.PrepareIdentity(in)
	}
	// A machine that joins a pool enrols even if the check shows that it cannot enforce. Otherwise it would never
	// appear in the list of hosts, and no operator would notice it.
	if err := checkBeforeJoining(ctx, enforces && in.Pool == ""); err != nil {
		return err
	}

	old, _ := os.ReadFile(configFile) // host.yaml may not exist yet
	if _, err := configWith(configFile, old, toSave, m.KeyType, m.Uplink.Proxy); err != nil {
		return err
	}
	if err := m.Replace(ctx, &in); err != nil {
		return err
	}
	if err := writeJoinConfig(configFile, toSave, m.KeyType, m.Uplink.Proxy); err != nil {
		return err
	}

	if in.Pool != "" {
		return joinPool(ctx, in)
	}
	if err := m.Enrol(ctx, in); err != nil {
		return err
	}
	return startAgent(ctx, !m.AgentDir.Has(storage.EnrolledFile))
}

// joinPool enrols this machine in a pool, like `pim-hostd enrol --pool`. It then enables pim-hostd-pool.timer, which
// keeps renewing the host's token.
func joinPool(ctx context.Context, in join.Invitation) error {
	chain, key, err := in.PoolFiles()
	if err != nil {
		return err
	}
	for _, file := range []struct{ path, content string }{
		// This marker file says that the host's mode has been chosen. Without it, pim-hostd-pool.timer would turn
		// enforcement on, whichever mode join sets.
		{poolEnforcedFile, ""},
		{poolChainFile, string(chain)}, {poolKeyFile, string(key)},
	} {
		if err := enforce.WriteFile(file.path, file.content, 0o600); err != nil {
			return err
		}
	}

	m, err := poolMachine()
	if err != nil {
		return err
	}
	m.Start = func(ctx context.Context) error { return startAgent(ctx, true) }
	if err := m.Enrol(ctx, in.ChangesKey); err != nil {
		return err
	}

	if err := startAgent(ctx, false); err != nil {
		return err
	}
	return systemctl(ctx, "enable", "--now", "--no-block", "pim-hostd-pool.timer")
}

// startAgent starts the agent, now and at boot. An agent that is running needs a restart to read a new enrolment.
func startAgent(ctx context.Context, restart bool) error {
	verb := "start"
	if restart {
		verb = "restart"
	}
	return errors.Join(systemctl(ctx, "enable", "pim-hostd.socket", "pim-hostd.service"),
		systemctl(ctx, verb, "pim-hostd.service"))
}

// setMode puts the host in enforce or observe mode. It never turns enforcement off, so that repeating join without
// --enforce cannot remove a host's protection.
func setMode(ctx context.Context, enforces, hasWayBack bool) error {
	if enforce.Enforcing() && !enforces {
		fmt.Fprintln(stdout, "this host already enforces grants; to turn that off, run: pim-hostd observe")
		return nil
	}
	if enforces && (hasWayBack || enforce.Enforcing()) {
		return enforceHere(ctx, false)
	}
	if err := observeHere(ctx); err != nil || !enforces {
		return err
	}
	return broker.Refusef(broker.Denied, "add custodians (pim-ssh doctor shows how), then repeat this command",
		"this host does not enforce yet: the policy has no break-glass custodian, so nobody could log in while the "+
			"brokers are down")
}
