package agent

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/system"
)

// Moving a process between cgroups takes the kernel's one lock for that, whose first writer after a pause waits for an
// RCU grace period: 0.03 ms when somebody moved something in the last 15 ms, 6–15 ms when not (measured on Linux 6.18).
// So from the first question on, the agent moves itself into its own cgroup 8 ms after each last move, for as long as
// another start is likely. This costs 0.3 % of one CPU for that while, and nothing when nobody comes. A start that
// comes at the same moment waits for it, so the agent does not do it more often.
const (
	lockRefreshPause = 8 * time.Millisecond
	startLikelyFor   = 2 * time.Second
)

// expectStart notes that a start is likely.
func (a *Agent) expectStart() {
	until := int64(a.clock.Boot() + startLikelyFor)
	if a.startLikelyUntil.Swap(until) < int64(a.clock.Boot()) {
		a.startExpected.Set()
	}
}

// keepCgroupLockFast runs until ctx ends. It changes nothing on the machine, so it ignores errors.
func (a *Agent) keepCgroupLockFast(ctx context.Context) {
	procs, err := unix.Open(a.config.OwnProcs, unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return
	}
	defer unix.Close(procs)
	for ctx.Err() == nil {
		for now := a.clock.Boot(); int64(now) < a.startLikelyUntil.Load() && ctx.Err() == nil; now = a.clock.Boot() {
			wait := time.Duration(a.lastMove.Load()) + lockRefreshPause - now
			if wait <= 0 || wait > lockRefreshPause {
				_, _ = unix.Write(procs, []byte("0"))
				wait = lockRefreshPause
			}
			select {
			case <-ctx.Done():
			case <-a.clock.After(wait):
			}
		}
		select {
		case <-ctx.Done():
		case <-a.startExpected:
		}
	}
}

// OwnProcs finds the cgroup.procs file of the cgroup we live in ourselves: writing 0 to it moves nobody anywhere.
func OwnProcs(trees []system.Hierarchy) (string, error) {
	data, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	for line := range bytes.Lines(data) {
		fields := strings.SplitN(strings.TrimSpace(string(line)), ":", 3)
		if len(fields) != 3 || (fields[0] != "0" && fields[1] != "name=systemd") {
			continue
		}
		for _, t := range trees {
			if v1 := filepath.Base(string(t)) == "systemd"; v1 == (fields[0] != "0") {
				return filepath.Join(string(t), fields[2], "cgroup.procs"), nil
			}
		}
	}
	return "", fmt.Errorf("cannot find the cgroup of pim-hostd in %v", trees)
}
