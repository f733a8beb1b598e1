package server

import (
	"context"
	"log/slog"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

// Leader is the part of the cluster that Sweep uses. See the Cluster and Peer interfaces for what the methods do.
type Leader interface {
	Propose(ctx context.Context, command fsm.Command) (fsm.Outcome, error)
	ReadLinearizableAsLeader(ctx context.Context, fn func(*fsm.State)) error
}

// compareAfter is how many events may pass before the brokers check that they all have the same state, by comparing
// digests. They also compare whenever Sweep logs an expiry.
const compareAfter = 1000

// Sweep runs on the leader. It logs the expiry of grants and requests, and has the brokers compare their states. It
// proposes nothing when there is nothing to log, so an idle cluster writes nothing.
//
// Access expires even if Sweep does not run, because certificates and hosts enforce the window themselves. Only the
// audit log events would be missing.
type Sweep struct {
	Cluster Leader
	Now     func() statement.Time
	Every   time.Duration // the interval between sweeps, typically a few seconds
	Log     *slog.Logger

	compared uint64 // the number of events when the brokers last checked that their states are equal
}

// Run sweeps at every interval until ctx ends.
func (s *Sweep) Run(ctx context.Context) {
	look := time.NewTicker(s.Every)
	defer look.Stop()
	for {
		select {
		case <-look.C:
			s.once(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// once runs a single sweep. It proposes a Tick command if something is due, such as a grant's expiry, or if
// compareAfter events have passed since the brokers last compared their states.
func (s *Sweep) once(ctx context.Context) {
	var tick *fsm.Command
	var digest func() statement.Hash
	err := s.Cluster.ReadLinearizableAsLeader(ctx, func(state *fsm.State) {
		if state.Due(s.Now()) || state.Index() >= s.compared+compareAfter {
			command := fsm.TickAt(s.Now(), &fsm.StateAt{Index: state.Index()})
			digest = state.DigestLater()
			for _, start := range state.Starts(s.Now()) {
				// Check that a scheduled grant starts within the role's working hours. Use the scheduled start rather
				// than the current time, as the check did when the request was submitted.
				within, local := start.Hours.At(start.From, time.LoadLocation)
				command.Starts = append(command.Starts,
					event.StartCheck{Grant: start.Grant, Checks: broker.ProposerChecks{Hours: within, Local: local}})
			}
			s.compared = state.Index()
			tick = &command
		}
	})
	if err != nil || tick == nil {
		return // another broker leads, or nothing is due
	}

	tick.State.Digest = digest()
	if _, err := s.Cluster.Propose(ctx, *tick); err != nil {
		s.Log.Warn("cannot record expired grants and requests; retrying", "error", err)
	}
}
