package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"pim-ssh/broker/backoff"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/sshd"
)

// accountUnit is the unit that creates a user's own account.
const accountUnit = "pim-hostd-account"

// runInUnit runs a program in a systemd unit of its own, with extra properties, and returns its output. It waits at
// most limit and one second for SIGKILL. The unit is a oneshot, because other types report success for a program that
// SIGTERM ended. The output goes through files: for --pipe and --wait, systemd-run needs the D-Bus daemon, which may be
// dead or not installed.
func runInUnit(ctx context.Context, unit string, limit time.Duration, properties []string,
	program ...string) (out []byte, err error) {
	use := runSpace.UseSpare
	if unit == accountUnit { // Creating an account has priority for the reserved space in /run, because a grant is waiting for it.
		use = runSpace.Use
	}
	err = use(func() error {
		out, err = startAndWait(ctx, unit, limit, properties, program...)
		return err
	})
	return out, err
}

func startAndWait(ctx context.Context, unit string, limit time.Duration, properties []string,
	program ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, limit+10*time.Second)
	defer cancel()
	args := []string{"--unit=" + unit, "--quiet", "--collect", "--service-type=oneshot",
		"--property=TimeoutStartSec=" + limit.String(), "--property=TimeoutStopSec=1s"}
	// Like the agent, the unit has no network, unless it may run an sshd that needs DNS to parse its configuration.
	if unit == inputsUnit || !slices.ContainsFunc(sshd.Find(ctx, platform).Servers, sshd.Server.NeedsResolver) {
		args = append(args, "--property=RestrictAddressFamilies=AF_UNIX AF_NETLINK", "--property=IPAddressDeny=any")
	}

	files := map[string]string{"StandardOutput": runDir + "/" + unit + ".out",
		"StandardError": runDir + "/" + unit + ".err"}
	for stream, file := range files {
		if err := os.WriteFile(file, nil, 0o600); err != nil { // Create the file first with mode 0600, which systemd then keeps.
			return nil, err
		}
		defer os.Remove(file)
		args = append(args, "--property="+stream+"=append:"+file) // the "truncate:" mode would need systemd 248
	}

	complaint, failed := system.Runner{Stderr: true}.Run(ctx, platform.Programs.SystemdRun,
		slices.Concat(args, properties, program)...)
	out, err := os.ReadFile(files["StandardOutput"])
	errs, unread := os.ReadFile(files["StandardError"])
	if err := errors.Join(err, unread); err != nil {
		return nil, err
	}
	if failed != nil {
		return out, fmt.Errorf("%s: %w: %s%s%s", strings.Join(program, " "), errors.Unwrap(failed), complaint, errs, out)
	}
	return out, nil
}

// runScanInUnit is runInUnit for a read-only program. It first stops any run that an earlier agent left, since that
// occupies the unit's name. It retries if systemd re-executed itself during the run, as in a libc upgrade, because the
// dropped connections would look like findings.
func runScanInUnit(ctx context.Context, unit string, limit time.Duration, properties []string,
	program ...string) ([]byte, error) {
	const mostTries = 5
	for try := 1; ; try++ {
		before := system.StateOf(systemdSocket)
		if _, err := os.Lstat("/run/systemd/transient/" + unit + ".service"); err == nil {
			// If this fails, systemd-run reports why.
			_ = systemctl(ctx, "stop", unit+".service")
		}
		out, err := runInUnit(ctx, unit, limit, properties, program...)
		if err != nil {
			awaitSystemd(ctx)
		}
		if system.StateOf(systemdSocket) == before || try == mostTries {
			return out, err
		}
	}
}

// systemdSocket is created anew each time that systemd re-executes itself.
const systemdSocket = "/run/systemd/private"

// awaitSystemd waits until systemd has finished re-executing itself, if it is doing so.
func awaitSystemd(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for {
		conn, err := net.Dial("unix", systemdSocket)
		if err == nil {
			conn.Close()
		}
		if !errors.Is(err, syscall.ECONNREFUSED) || !backoff.Sleep(ctx, 100*time.Millisecond) {
			return
		}
	}
}

// urgent gives a unit priority over everything that runs under grants.
var urgent = []string{"--property=Nice=-5", "--property=CPUWeight=10000"}
