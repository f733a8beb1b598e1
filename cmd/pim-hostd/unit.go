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

	"pim-ssh/broker/lib/backoff"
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
	// The agent keeps some space in /run in reserve, in case that file system fills up. The unit that creates accounts
	// gets priority for the reserve, because a grant is waiting for the new account.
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
	// Deny the unit network access, as for the agent itself. The exception is a unit that may run sshd, on a host where
	// sshd needs DNS to parse its configuration.
	if unit == inputsUnit || !slices.ContainsFunc(sshd.Find(ctx, platform).Servers, sshd.Server.NeedsResolver) {
		args = append(args, "--property=RestrictAddressFamilies=AF_UNIX AF_NETLINK", "--property=IPAddressDeny=any")
	}

	files := map[string]string{"StandardOutput": runDir + "/" + unit + ".out",
		"StandardError": runDir + "/" + unit + ".err"}
	for stream, file := range files {
		// Create the output file before systemd opens it, so that it has mode 0600. systemd keeps an existing file's
		// mode.
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			return nil, err
		}
		defer os.Remove(file)
		// Have systemd open the file with "append:", because "truncate:" requires systemd 248 or later.
		args = append(args, "--property="+stream+"=append:"+file)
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

// runScanInUnit is like runInUnit, for a read-only program that is safe to stop and repeat. It first stops any unit of
// the same name that a previous agent process left running.
//
// If systemd re-executes itself during the run, as after a libc upgrade, the run is repeated. The first result cannot
// be trusted: the program lost its connections to systemd, and would report that as a problem with the host.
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

// urgent holds the systemd-run options that give a unit more CPU priority than any process that users start under a
// grant.
var urgent = []string{"--property=Nice=-5", "--property=CPUWeight=10000"}
