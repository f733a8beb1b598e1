package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/client/hostaddr"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/internal/program"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/doctor"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/pool"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/sshd"
	"pim-ssh/pam/system/sshd/hostkeys"
)

const (
	// enrolLock is held by join and by enrol --pool.
	enrolLock = runDir + "/pool.lock"
	// poolBootFile exists once the brokers have accepted a token since this boot, which means that the identity
	// provider has confirmed this machine's identity.
	poolBootFile = runDir + "/pool-enrolled"
	// poolEnforcedFile exists once enrol --pool has turned enforcement on, or join has run. enrol --pool then leaves
	// the mode alone, so that it does not undo an admin's observe or release.
	poolEnforcedFile = agentDirPath + "/pool-enforced"
)

// poolYAML is the "pool" section of host.yaml.
type poolYAML struct {
	Name         string `yaml:"name"`
	Chain        string `yaml:"chain"`
	Key          string `yaml:"key"`
	TokenCommand string `yaml:"token_command"`
	Address      string `yaml:"address"`
	KeyType      string `yaml:"key_type"`
}

// settings validates the pool section. It returns nil if there is no such section.
func (w *poolYAML) settings() (*pool.Settings, error) {
	if w == nil {
		return nil, nil
	}
	s := &pool.Settings{Chain: w.Chain, Key: w.Key, TokenCommand: w.TokenCommand}
	var err error
	if s.Name, err = statement.ParsePoolName(w.Name); err != nil {
		return nil, fmt.Errorf("name: %w", err)
	}
	switch {
	case !filepath.IsAbs(w.Chain):
		return nil, errors.New("chain: expected the absolute path of the signed policy file")
	case (w.Key == "") == (w.TokenCommand == ""):
		return nil, errors.New("set exactly one of key and token_command")
	case w.Key != "" && !filepath.IsAbs(w.Key):
		return nil, errors.New("key: expected the absolute path of the provisioning key")
	}

	if w.Address != "" {
		if s.Address, err = hostaddr.Parse(w.Address); err != nil {
			return nil, fmt.Errorf("address: %w", err)
		}
	}
	return s, s.KeyType.Set(cmp.Or(w.KeyType, "ed25519"))
}

// enrolInPool enrols this machine in the pool that host.yaml names, and enforces. pim-hostd-pool.timer runs it again
// and again.
func enrolInPool(ctx context.Context, renew bool) error {
	m, err := poolMachine()
	if err != nil {
		return err
	}
	if err := systemctl(ctx, "start", "pim-uplink.socket"); err != nil {
		return err
	}

	lock, err := enforce.Lock(enrolLock)
	if err != nil {
		return err
	}
	defer lock.Close()

	m.Start = func(ctx context.Context) error {
		err := startAgent(ctx, true)
		if err == nil {
			// Ignore the error here, so that a host that cannot enforce still enrols and operators see it. The last
			// enforceOnce call reports the error.
			_ = enforceOnce(ctx)
		}
		return err
	}

	_, unchecked := os.Lstat(poolBootFile)
	if err := m.Enrol(ctx, renew || (unchecked != nil && m.TokenCommand != "")); err != nil {
		return err
	}
	return errors.Join(os.WriteFile(poolBootFile, nil, 0o600), enforceOnce(ctx))
}

// poolConfig returns settings that have a pool. Like the agent it falls back to the saved copy, so that a mistake in
// host.yaml does not stop the renewal of the host's token.
func poolConfig(warn io.Writer, path, last string) (config, error) {
	c, why := currentConfig(path, last)
	if c.Pool == nil {
		return config{}, cmp.Or(why, fmt.Errorf("%s has no pool section: see host.yaml(5)", path))
	}
	if why != nil {
		warnOfFallback(warn, why)
	}
	return c, nil
}

func poolMachine() (*pool.Machine, error) {
	config, err := poolConfig(os.Stderr, configFile, lastConfig)
	if err != nil {
		return nil, err
	}
	m := &pool.Machine{Settings: *config.Pool, RunDir: runDir, Uplink: config.uplink(), Broker: config.Broker, Addresses: doctor.OwnAddresses,
		HostKeys: (&hostkeys.Reader{Server: sshd.Server{SSH: platform.SSH}}).Read, Random: random, Log: program.NewLog(),
		Clock: clock.Clock{Wall: time.Now, Boot: clockOf(unix.CLOCK_BOOTTIME), After: time.After}}
	if m.AgentDir, err = openAgentDir(m.Log); err != nil {
		return nil, err
	}
	if m.Hostname, err = os.Hostname(); err != nil {
		return nil, err
	}
	m.ID, err = machineID()
	return m, err
}

func enforceOnce(ctx context.Context) error {
	if _, err := os.Lstat(poolEnforcedFile); err == nil {
		return nil
	}
	if err := withLock(ctx, func(ctx context.Context) error { return enforceHere(ctx, false) }); err != nil {
		return err
	}
	return enforce.WriteFile(poolEnforcedFile, "", 0o600)
}

func systemctl(ctx context.Context, args ...string) error {
	_, err := system.Run(ctx, nil, platform.Programs.Systemctl, args...)
	return err
}
