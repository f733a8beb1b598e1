package effect

import (
	"context"
	"log/slog"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Cluster is what Sweep needs of the cluster; package edge describes both methods.
type Cluster interface {
	// Propose has the cluster decide a command.
	Propose(ctx context.Context, command fsm.Command) (fsm.Outcome, error)
	// View calls fn with the state, or fails with Unavailable, also when another broker leads.
	View(ctx context.Context, fn func(*fsm.State)) error
}

// compareAfter is how many events pass before brokers compare their states' digests, when nothing lapses meanwhile.
const compareAfter = 1000

// Sweep records on the leader that grants and requests have ended, and has the brokers compare their states. It
// proposes nothing when there is nothing to record, so an idle cluster writes nothing.
type Sweep struct {
	Cluster Cluster
	Now     func() statement.Time
	Every   time.Duration // how often; a few seconds

	// Hours reports whether a time is within a role's hours, and how their clock shows it. nil: no such start is
	// recorded.
	Hours func(policy.Hours, statement.Time) (within bool, local string)

	Log *slog.Logger

	compared uint64 // index at the last comparison
}

// Run calls Once at every interval until ctx ends.
func (s *Sweep) Run(ctx context.Context) {
	look := time.NewTicker(s.Every)
	defer look.Stop()
	for {
		select {
		case <-look.C:
			s.Once(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// checkHours checks the hours of a scheduled start as the request's were, by the requested time.
func (s *Sweep) checkHours(start fsm.Start) (j broker.ProposerChecks) {
	if s.Hours != nil {
		j.Hours, j.Local = s.Hours(start.Hours, start.From)
	}
	return j
}

// Once proposes a Tick when there is something to record, or enough events to compare states.
func (s *Sweep) Once(ctx context.Context) {
	var tick *fsm.Command
	err := s.Cluster.View(ctx, func(state *fsm.State) {
		if state.Due(s.Now()) || state.Index() >= s.compared+compareAfter {
			command := fsm.TickAt(s.Now(), &fsm.StateAt{Index: state.Index(), Digest: state.Digest()})
			for _, start := range state.Starts(s.Now()) {
				command.Starts = append(command.Starts, event.StartCheck{Grant: start.Grant,
					Checks: s.checkHours(start)})
			}
			s.compared, tick = state.Index(), &command
		}
	})
	if err != nil || tick == nil {
		return // another broker leads, or nothing is due
	}
	if _, err := s.Cluster.Propose(ctx, *tick); err != nil {
		s.Log.Warn("the sweep was not recorded and will be tried again", "error", err)
	}
}
