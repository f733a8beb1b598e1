package main

import (
	"bytes"
	"context"
	"log/slog"
	"time"

	"pim-ssh/pam/enforce"
	"pim-ssh/pam/system"
	"pim-ssh/pam/uplink/follow"
)

// powerOffLimit leaves the agent time to save its state before systemd kills it, five seconds after SIGTERM.
const powerOffLimit = 2 * time.Second

// sendLastReports tells the brokers that the host has stopped enforcing, or that a pool's host will report nothing more.
func sendLastReports(follower *follow.Follower, log *slog.Logger) {
	ctx, cancel := context.WithTimeout(context.Background(), powerOffLimit)
	defer cancel()
	if !enforce.Enforcing() {
		if err := follower.ReportRelease(ctx); err != nil {
			log.Warn("cannot tell the brokers that this host does not enforce", "error", err)
		}
	}
	if err := follower.ReportPowerOff(ctx, isPoweringOff); err != nil {
		log.Warn("cannot report the power-off; audits of this host will be incomplete", "error", err)
	}
}

// isPoweringOff reports whether the machine is powering off or halting. A reboot or a stop of the agent does not count,
// because users can still log in afterwards.
func isPoweringOff(ctx context.Context) bool {
	jobs, err := system.Runner{}.Run(ctx, platform.Programs.Systemctl, "list-jobs", "--no-legend", "--full")
	return err == nil && (bytes.Contains(jobs, []byte(" poweroff.target ")) || bytes.Contains(jobs, []byte(" halt.target ")))
}
