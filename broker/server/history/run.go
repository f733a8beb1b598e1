package history

import (
	"context"
	"iter"
	"log/slog"
	"slices"
	"time"

	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// Cluster is what Runner needs of the cluster.
type Cluster interface {
	// Propose submits a command to the cluster. It succeeds only on the leader.
	Propose(ctx context.Context, command fsm.Command) (fsm.Outcome, error)
	// ReadLinearizable calls fn once this broker has applied everything that is committed.
	ReadLinearizable(ctx context.Context, fn func(*fsm.State)) error
	// ClockDiffers reports whether this broker's clock differs from those of most brokers.
	ClockDiffers(ctx context.Context) bool
	// Low reports whether the disk is almost full.
	Low() bool
}

const (
	readEvery = 100 * time.Millisecond
	saveEvery = 10 * time.Minute
	// settled is how long to wait after an hour ends before running the time-based alert rules for it. By then, all
	// events from that hour have arrived.
	settled statement.Seconds = 120
)

// Runner keeps a history up to date, saves it periodically, and triggers the actions that roles configure for alerts.
type Runner struct {
	*History
	File    string
	Cluster Cluster
	// Others yields the result of Export from each of the other brokers.
	Others func(ctx context.Context, first uint64) iter.Seq2[[]byte, error]
	Now    func() statement.Time
	Log    *slog.Logger
}

// Run updates and saves the history until ctx ends.
func (r Runner) Run(ctx context.Context) {
	read := time.Tick(readEvery)
	advance := time.Tick(time.Minute)
	save := time.Tick(saveEvery)
	saved := r.End()

	for stopped := false; !stopped; {
		select {
		case <-read:
			if r.End().Events < r.First() {
				r.restart(ctx)
			}
			if r.CatchUp(ctx) == nil { // ignore errors: the broker shuts down anyway if it cannot read its audit log
				r.act(ctx)
			}
			continue
		case <-advance:
			r.advance(ctx)
			continue
		case <-save:
		case <-ctx.Done():
			stopped = true
		}

		if end := r.End(); end != saved && end.Events >= r.First() && !r.Cluster.Low() {
			if err := r.save(r.File); err != nil {
				r.Log.Warn("cannot save the history file; the next start will be slower", "error", err)
			}
			saved = end
		}
	}
}

func (r Runner) act(ctx context.Context) {
	var due []event.GrantAlert
	r.WithDetector(func(d *alert.Detector) { due = slices.Clone(d.Due) })
	for _, one := range due {
		if _, err := r.Cluster.Propose(ctx, fsm.ActOn(one, r.Now())); err != nil {
			return // this broker may not be the leader; the next round retries
		}
		r.change(func(d *alert.Detector) []summary.Event { d.Acted(one); return nil })
	}
}

// advance runs the alert rules that depend on the passing of time, such as the rule for hosts that have gone silent.
// New events normally trigger those rules, so this is needed only while no events arrive.
//
// It does nothing if this broker is cut off from the cluster or has a wrong clock, because every host would then
// wrongly appear silent.
func (r Runner) advance(ctx context.Context) {
	to := r.Now().Add(-settled)
	due := false
	r.WithDetector(func(d *alert.Detector) { due = d.Events > 0 && to.Sub(d.Checked).Std() >= time.Hour })
	if due && !r.Cluster.ClockDiffers(ctx) && r.Cluster.ReadLinearizable(ctx, func(*fsm.State) {}) == nil &&
		r.CatchUp(ctx) == nil {
		r.change(func(d *alert.Detector) []summary.Event { d.Advance(to); return nil })
	}
}
