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

	"pim-ssh/broker/protocol/hostaddr"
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
	// enrolLock is the lock file that keeps `pim-hostd join` and `pim-hostd enrol --pool` from running at the same
	// time.
	enrolLock = runDir + "/pool.lock"
	// poolBootFile is a marker file that shows that the identity provider has confirmed this machine's identity since
	// the last boot. The file is created once the brokers accept the host's token, and disappears at reboot.
	poolBootFile = runDir + "/pool-enrolled"
	// poolEnforcedFile is a marker file that shows that the host's initial mode has been set, by `enrol --pool` or by
	// `join`. Later runs of `enrol --pool` then leave the mode alone, so that they do not turn enforcement back on
	// after an admin has turned it off.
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
	if w.KeyType == "" {
		return s, nil
	}
	return s, s.KeyType.Set(w.KeyType)
}

// enrolInPool enrols this machine in the pool that host.yaml names, and turns enforcement on the first time.
// pim-hostd-pool.timer runs it periodically, to renew the host's token.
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

// poolConfig reads host.yaml, and returns an error if it has no pool section. If the file is invalid, it uses the last
// valid copy, so that a mistake does not stop the renewal of the host's token.
func poolConfig(warn io.Writer, path, last string) (config, error) {
	c, why := currentConfig(path, last)
	if c.Pool == nil {
		return config{}, cmp.Or(why, fmt.Errorf("%s has no pool section: see host.yaml(5)", path))
	}
	if why != nil {
		fmt.Fprintln(warn, "pim-hostd:", withFallback(why))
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
