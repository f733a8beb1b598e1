package follow

import (
	"context"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
)

// backlogAfter is how long reports must have been waiting to count as a backlog. A busy host often has a report in
// transit.
const backlogAfter = 3 * hoststate.Every

// countSchedule decides when the host signs a new count of the reports sent so far. Times are boottimes.
type countSchedule struct {
	reportCount  hoststate.ReportCount
	isWaiting    bool
	waitingSince time.Duration
	signAt       time.Duration // the boottime at which the host should next sign its report counter
}

// observe updates t.reportCount from the state of the report queue, and reports whether the host should sign the count now.
// Pass the highest report sequence number in last, and whether any report is still unsent in isWaiting.
func (t *countSchedule) observe(now statement.Time, boot time.Duration, last uint64, isWaiting bool) bool {
	hadBacklog := t.reportCount.Backlog
	if !t.isWaiting {
		t.waitingSince = boot
	}
	t.isWaiting = isWaiting

	if isWaiting {
		t.reportCount.Backlog = boot-t.waitingSince >= backlogAfter
		return t.reportCount.Backlog && !hadBacklog
	}

	t.reportCount = (hoststate.ReportCount{At: now, Last: last})
	if !hadBacklog && boot < t.signAt {
		return false
	}
	t.signAt = boot + hoststate.ReportCountEvery
	return true
}

// keepReportCount regularly signs a statement of how many reports this host has sent, until ctx ends. Publish
// includes the latest count in the host's state. keepReportCount runs in its own goroutine, because checking the report queue
// may block on the disk.
func (f *Follower) keepReportCount(ctx context.Context) {
	var t countSchedule
	for ctx.Err() == nil {
		// Read the last sequence number before checking the queue. If the queue is then empty, the brokers have
		// answered every report up to that number.
		last := f.config.Reports.LastNumber()
		if t.observe(f.clock.Now(), f.clock.Boot(), last, f.config.Reports.HasWaiting()) {
			if err := f.signReportCount(t.reportCount); err != nil {
				f.log.Error("cannot sign the tally of reports; audits of this host will be incomplete", "error", err)
			}
		}
		clock.Await(ctx, f.clock.Tick(hoststate.Every))
	}
}

func (f *Follower) signReportCount(t hoststate.ReportCount) error {
	signer, err := ssh.NewSignerFromKey(f.ledger.Enrolment().Identity)
	if err != nil {
		return err
	}
	p, err := t.Sign(signer)
	if err == nil {
		f.reportCount.Store(&p)
	}
	return err
}
