package server

import (
	"context"
	"log/slog"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
)

// Leader is what Sweep needs of the cluster. Cluster and Peer describe the methods.
type Leader interface {
	Propose(ctx context.Context, command fsm.Command) (fsm.Outcome, error)
	ReadLinearizableAsLeader(ctx context.Context, fn func(*fsm.State)) error
}

// compareAfter is how many events pass before brokers compare their states' digests, when nothing lapses meanwhile.
const compareAfter = 1000

// Sweep records on the leader that grants and requests have ended, and has the brokers compare their states. It
// proposes nothing when there is nothing to record, so an idle cluster writes nothing.
//
// It ends no grant: certificates and hosts end windows by themselves. Without it only the events would be missing.
type Sweep struct {
	Cluster Leader
	Now     func() statement.Time
	Every   time.Duration // how often; a few seconds
	Log     *slog.Logger

	compared uint64 // index at the last comparison
}

// Run calls once at every interval until ctx ends.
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

// once proposes a Tick when there is something to record, or enough events to compare states.
func (s *Sweep) once(ctx context.Context) {
	var tick *fsm.Command
	var digest func() statement.Hash
	err := s.Cluster.ReadLinearizableAsLeader(ctx, func(state *fsm.State) {
		if state.Due(s.Now()) || state.Index() >= s.compared+compareAfter {
			command := fsm.TickAt(s.Now(), &fsm.StateAt{Index: state.Index()})
			digest = state.DigestLater()
			for _, start := range state.Starts(s.Now()) {
				within, local := start.Hours.At(start.From, time.LoadLocation) // by the requested time, as the request was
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
