package history

import (
	"context"
	"iter"
	"log/slog"
	"slices"
	"time"

	"pim-ssh/broker/alert"
	"pim-ssh/broker/event"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

// Cluster is what Runner needs of the cluster.
type Cluster interface {
	// Propose has the cluster decide a command, if this broker leads.
	Propose(ctx context.Context, command fsm.Command) (fsm.Outcome, error)
	// ReadLinearizable returns when this broker has all that is committed.
	ReadLinearizable(ctx context.Context, fn func(*fsm.State)) error
	// ClockDiffers reports whether this broker's clock differs from those of most brokers.
	ClockDiffers(ctx context.Context) bool
	// Low reports whether the disk is almost full.
	Low() bool
}

const (
	readEvery = 100 * time.Millisecond
	saveEvery = 10 * time.Minute
	// settled is how long after a full hour no event from before it can come any more.
	settled statement.Seconds = 120
)

// Runner keeps a history up to date and saved, and has roles act on alerts.
type Runner struct {
	*History
	File    string
	Cluster Cluster
	// Others yields each other broker's Export, or why it has none.
	Others func(ctx context.Context, first uint64) iter.Seq2[[]byte, error]
	Now    func() statement.Time
	Log    *slog.Logger
}

// Run works until ctx ends.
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
			if r.CatchUp(ctx) == nil { // a log that cannot be read stops the broker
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
			return // another broker leads, or the next round tries again
		}
		r.change(func(d *alert.Detector) []summary.Event { d.Acted(one); return nil })
	}
}

// advance applies the rules about time when no event does. A broker that is cut off or has a wrong clock must not:
// every host would seem silent to it.
func (r Runner) advance(ctx context.Context) {
	to := r.Now().Add(-settled)
	due := false
	r.WithDetector(func(d *alert.Detector) { due = d.Events > 0 && to.Sub(d.Checked).Std() >= time.Hour })
	if due && !r.Cluster.ClockDiffers(ctx) && r.Cluster.ReadLinearizable(ctx, func(*fsm.State) {}) == nil &&
		r.CatchUp(ctx) == nil {
		r.change(func(d *alert.Detector) []summary.Event { d.Advance(to); return nil })
	}
}
