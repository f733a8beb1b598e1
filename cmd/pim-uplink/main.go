// Command pim-uplink is the unprivileged process through which a host's agent uses the network: it connects to the
// brokers and serves metrics. systemd starts it when pim-hostd connects to its socket. It has no configuration file or
// state directory of its own; see pim-uplink(8).
//
// The calls to the brokers are in pam/uplink, and the metrics endpoint is in metrics.go.
package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"syscall"

	"github.com/coreos/go-systemd/v22/activation"
	"github.com/coreos/go-systemd/v22/daemon"
	"golang.org/x/sys/unix"

	"pim-ssh/broker/lib/backoff"
	"pim-ssh/cmd/internal/about"
	"pim-ssh/cmd/internal/program"
	"pim-ssh/pam/system/pids"
	"pim-ssh/pam/uplink"
)

// version and commit are set by the Makefile.
var version, commit = "dev", ""

const help = `pim-uplink connects the pim-ssh agent to the brokers and serves the agent's metrics. It runs without
privileges, so that the agent, which runs as root, needs no network access.

Usage:
  pim-uplink [--help | --version]

systemd starts pim-uplink when the agent needs it, so you do not run it yourself.

Examples:
  # See why this host cannot reach the brokers
  pim-hostd doctor
  journalctl -u pim-uplink

For the manual, run "man pim-uplink".
`

func main() {
	about.Program{Name: "pim-uplink", Version: version, Commit: program.Commit(commit), Help: help}.ExitIfAsked(os.Args[1:])
	if len(os.Args) > 1 {
		fmt.Fprintln(os.Stderr, "usage: pim-uplink takes no arguments; systemd starts it with pim-hostd; see pim-uplink(8)")
		os.Exit(2)
	}
	if err := run(program.NewLog()); err != nil {
		fmt.Fprintln(os.Stderr, "pim-uplink:", err)
		os.Exit(1)
	}
}

// run serves until SIGTERM or SIGINT.
func run(log *slog.Logger) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()

	runtime.GOMAXPROCS(1) // this process only relays bytes, so more threads would just add wakeups
	pids.ReserveThreads(8)
	// Disable ptrace, so that other processes of this account cannot take over the connections to the root agent.
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		return fmt.Errorf("cannot disable ptrace: %w", err)
	}

	listeners, err := activation.Listeners()
	if err != nil || len(listeners) != 1 || listeners[0] == nil {
		return errors.Join(err, errors.New("systemd passed no socket; to start the uplink: systemctl restart pim-hostd"))
	}

	go feedWatchdog(ctx, log)
	log.Info("serving", "version", version, "commit", program.Commit(commit))
	server := uplink.Server{ServeMetrics: metricsServer{log}.serve}
	return server.Serve(ctx, listeners[0])
}

// feedWatchdog periodically notifies systemd's watchdog that this process is alive, until ctx ends.
func feedWatchdog(ctx context.Context, log *slog.Logger) {
	limit, err := daemon.SdWatchdogEnabled(false)
	if err != nil || limit == 0 {
		return
	}
	for {
		if _, err := daemon.SdNotify(false, daemon.SdNotifyWatchdog); err != nil {
			log.Error("cannot notify systemd's watchdog", "error", err)
		}
		if !backoff.Sleep(ctx, limit/2) {
			return
		}
	}
}
