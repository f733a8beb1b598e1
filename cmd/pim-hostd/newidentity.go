package main

import (
	"context"
	"time"

	"pim-ssh/broker/lib/backoff"
	"pim-ssh/pam/hostd"
	"pim-ssh/pam/join"
	"pim-ssh/pam/storage"
)

const (
	switchLimit = 5 * time.Second // logins wait while the agent switches its identity
	switchPoll  = 2 * time.Second
	switchRetry = 30 * time.Second // keeps an agent that cannot switch from restarting all the time
)

// switchIdentity takes this machine's new identity, if the last agent stopped for that. It returns how long to wait
// before another switch.
func switchIdentity(ctx context.Context, m *join.Machine) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, switchLimit)
	defer cancel()
	if err := m.SwitchIdentity(ctx); err != nil {
		m.Log.Error("cannot replace this host's identity; the old one stays in use", "error", err)
	}
	if join.HasNextIdentity(m.AgentDir) {
		return switchRetry
	}
	return switchPoll
}

// maySwitch reports whether a new identity is waiting, and the old one has nothing left to sign.
func maySwitch(d *hostd.Daemon, dir *storage.AgentDir) bool {
	return join.HasNextIdentity(dir) && d.Follower.IsSynced() && d.IsIdle()
}

// awaitSwitch returns true once maySwitch does, or false when ctx ends.
func awaitSwitch(ctx context.Context, d *hostd.Daemon, dir *storage.AgentDir, pause time.Duration) bool {
	for ; backoff.Sleep(ctx, pause); pause = switchPoll {
		if maySwitch(d, dir) {
			return true
		}
	}
	return false
}
