package follow

import (
	"context"
	"errors"
	"sync"
	"time"

	"pim-ssh/broker/statement"
)

// Every pool host eventually goes silent. A final report lets the brokers distinguish a machine that was powered off
// from one that is unreachable and may still hold unsent reports.

// ReportPowerOff sends a pool host's queued reports and then a final one, if isPoweringOff returns true. Call it after
// Run has returned, when nothing else creates reports. It gives up when ctx ends.
func (f *Follower) ReportPowerOff(ctx context.Context, isPoweringOff func(context.Context) bool) error {
	ready := f.readiness.Load()
	if !f.isInPool() || ready == nil || !f.IsSynced() || !isPoweringOff(ctx) {
		// If the last connection was not working (IsSynced), the brokers may have dropped this host from its pool.
		// Sending now could lose reports, because a refused report is never sent again. So leave them queued.
		return nil
	}
	return f.sendLast(ctx, statement.Report{Why: statement.WhyPowerOff, Mode: ready.Mode, Version: ready.Version, Items: ready.Items})
}

// ReportRelease tells the brokers that this host no longer enforces grants. Like ReportPowerOff, it is called when the
// agent stops. This may be the last chance, because pim-ssh may be about to be uninstalled, and the brokers would then
// list the host as enforcing forever.
func (f *Follower) ReportRelease(ctx context.Context) error {
	ready := f.readiness.Load()
	if ready == nil || !f.IsSynced() {
		return nil
	}
	f.config.Reports.Flush()
	if ready.Mode != statement.Enforcing && !f.config.Reports.HasWaiting() {
		return nil
	}
	return f.sendLast(ctx, statement.Report{Mode: statement.Observing, Version: ready.Version, Items: ready.Items})
}

// sendLast sends all queued reports over a new connection, and then the given final report of the host's status
// (statement.HostReady).
func (f *Follower) sendLast(ctx context.Context, last statement.Report) error {
	client, err := f.config.Uplink.Open(ctx, f.route(f.ledger.Chain()), f.ledger.Enrolment().Identity)
	if err != nil {
		return err
	}
	defer client.Close()

	s := f.newSubmitter(client)
	s.tookHeartbeat(int(f.ledger.BrokerRules()))
	ctx, stop := context.WithCancel(ctx)
	var sending sync.WaitGroup
	sending.Go(func() { f.config.Reports.Send(ctx, s.submit) })
	defer sending.Wait()
	defer stop()

	if err := f.awaitSent(ctx); err != nil { // wait first, or the final report could overtake the queued ones
		return err
	}
	last.What = statement.HostReady
	last.Service = "pim-hostd"
	last.At = f.clock.Now()
	f.config.Reports.Put(last)
	return f.awaitSent(ctx)
}

const sentPoll = 10 * time.Millisecond

func (f *Follower) awaitSent(ctx context.Context) error {
	for f.config.Reports.Flush(); f.config.Reports.HasWaiting(); {
		if !f.clock.Sleep(ctx, sentPoll) {
			return errors.New("the brokers did not accept all reports in time")
		}
	}
	return nil
}

// IsSynced reports whether the host has a working connection to a broker, or had one when the Follower was stopped.
func (f *Follower) IsSynced() bool {
	f.connection.mu.Lock()
	defer f.connection.mu.Unlock()
	return f.connection.synced
}
