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

// runInUnit runs a program in its own systemd unit, with extra unit properties, and returns its output. After limit,
// systemd sends the program SIGTERM, and one second later SIGKILL.
//
// The unit's type is oneshot, because other types report success for a program that SIGTERM ended. The output is passed
// through files, because systemd-run's --pipe and --wait need the D-Bus daemon, which may be down or not installed.
func runInUnit(ctx context.Context, unit string, limit time.Duration, properties []string,
	program ...string) (out []byte, err error) {
	use := runSpace.UseSpare
	// The agent reserves space in /run in case it fills up. Creating an account has priority for that space, because a
	// grant is waiting for the account.
	if unit == accountUnit {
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

// runScanInUnit is like runInUnit, for a read-only program that is safe to stop and repeat. If a previous agent process
// left a unit with this name running, it stops that unit first.
//
// It runs the program again if systemd re-executed itself meanwhile, as during a libc upgrade. That breaks the
// program's connections to systemd, which it would wrongly report as problems with the host.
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
