package doctor

import (
	"context"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/pam/finding"
)

// unsynchronised is STA_UNSYNC: no program synchronises the kernel's clock.
const unsynchronised = 0x40

// containerFile exists if this machine is a container, in which case the container's host manages the clock.
const containerFile = "/run/systemd/container"

// checkClock asks the kernel whether the clock is synchronised, as by NTP. It does not compare the clock with the
// brokers' clocks; the agent does that.
func checkClock(_ context.Context, p HostState) []Finding {
	if filecheck.Exists(containerFile) {
		return nil
	}
	var t unix.Timex
	state, err := unix.Adjtimex(&t)
	if err == nil && state != unix.TIME_ERROR && t.Status&unsynchronised == 0 {
		return nil
	}
	what := "this machine's clock is not synchronised, so grants may start and expire at the wrong time"
	if err != nil {
		what = "adjtimex: " + err.Error()
	}
	return []Finding{finding.New(finding.ClockUnsynchronised, "clock", what,
		p.Platform.Packages.Install(p.Platform.Packages.TimeSync)+", or another NTP client; then: timedatectl")}
}
