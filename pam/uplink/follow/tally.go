package follow

import (
	"context"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/hoststate"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
)

// backlogAfter is how long reports must have been waiting to count as a backlog. A busy host often has a report in
// transit.
const backlogAfter = 3 * hoststate.Every

// tallier decides when the host signs a new tally, which is its count of the reports sent so far. Times are boottimes.
type tallier struct {
	tally        hoststate.Tally
	isWaiting    bool
	waitingSince time.Duration
	signAt       time.Duration // the boottime at which the host should next sign its report counter
}

// observe updates t.tally from the state of the report queue, and reports whether the host should sign the tally now.
// Pass the highest report sequence number in last, and whether any report is still unsent in isWaiting.
func (t *tallier) observe(now statement.Time, boot time.Duration, last uint64, isWaiting bool) bool {
	hadBacklog := t.tally.Backlog
	if !t.isWaiting {
		t.waitingSince = boot
	}
	t.isWaiting = isWaiting

	if isWaiting {
		t.tally.Backlog = boot-t.waitingSince >= backlogAfter
		return t.tally.Backlog && !hadBacklog
	}

	t.tally = (hoststate.Tally{At: now, Last: last})
	if !hadBacklog && boot < t.signAt {
		return false
	}
	t.signAt = boot + hoststate.TallyEvery
	return true
}

// keepTally regularly signs a statement of how many reports this host has sent (a tally), until ctx ends. Publish
// includes the latest tally in the host's state. keepTally runs in its own goroutine, because checking the report queue
// may block on the disk.
func (f *Follower) keepTally(ctx context.Context) {
	var t tallier
	for ctx.Err() == nil {
		// Read the last sequence number before checking the queue. If the queue is then empty, the brokers have
		// answered every report up to that number.
		last := f.config.Reports.LastNumber()
		if t.observe(f.clock.Now(), f.clock.Boot(), last, f.config.Reports.HasWaiting()) {
			if err := f.signTally(t.tally); err != nil {
				f.log.Error("cannot sign the tally of reports; audits of this host will be incomplete", "error", err)
			}
		}
		clock.Await(ctx, f.clock.Tick(hoststate.Every))
	}
}

func (f *Follower) signTally(t hoststate.Tally) error {
	signer, err := ssh.NewSignerFromKey(f.ledger.Enrolment().Identity)
	if err != nil {
		return err
	}
	p, err := t.Sign(signer)
	if err == nil {
		f.tally.Store(&p)
	}
	return err
}
