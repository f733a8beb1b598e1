package main

import (
	"bytes"
	"context"
	"log/slog"
	"time"

	"pim-ssh/pam/system"
	"pim-ssh/pam/uplink/follow"
)

// powerOffLimit leaves the agent time to save its state before systemd kills it, five seconds after SIGTERM.
const powerOffLimit = 2 * time.Second

// reportPowerOff has a pool's host tell the brokers that it will report nothing more.
func reportPowerOff(follower *follow.Follower, log *slog.Logger) {
	ctx, cancel := context.WithTimeout(context.Background(), powerOffLimit)
	defer cancel()
	if err := follower.ReportPowerOff(ctx, isPoweringOff); err != nil {
		log.Warn("cannot report the power-off; audits of this host will be incomplete", "error", err)
	}
}

// isPoweringOff is false for a reboot, and when only the agent stops: users can then still log in.
func isPoweringOff(ctx context.Context) bool {
	jobs, err := system.Runner{}.Run(ctx, platform.Programs.Systemctl, "list-jobs", "--no-legend", "--full")
	return err == nil && (bytes.Contains(jobs, []byte(" poweroff.target ")) || bytes.Contains(jobs, []byte(" halt.target ")))
}
