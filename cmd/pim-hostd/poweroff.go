package main

import (
	"bytes"
	"context"
	"log/slog"
	"time"

	"pim-ssh/pam/enforce"
	"pim-ssh/pam/follow"
	"pim-ssh/pam/system"
)

// powerOffLimit is the timeout for sending the last reports at shutdown. It is short because the agent still has to
// save its state, and systemd kills the agent five seconds after SIGTERM.
const powerOffLimit = 2 * time.Second

// sendLastReports runs when the agent stops. It tells the brokers if the host has stopped enforcing. If the host is in
// a pool and is powering off, it also tells them to expect no more reports.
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

// isPoweringOff reports whether the machine is powering off or halting. It returns false if the machine is rebooting,
// or if only the agent is stopping, because in those cases users can still log in afterwards.
func isPoweringOff(ctx context.Context) bool {
	jobs, err := system.Runner{}.Run(ctx, platform.Programs.Systemctl, "list-jobs", "--no-legend", "--full")
	return err == nil && (bytes.Contains(jobs, []byte(" poweroff.target ")) || bytes.Contains(jobs, []byte(" halt.target ")))
}
