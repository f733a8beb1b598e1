package server

import (
	"context"
	"errors"
	"net/http"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/policy"
)

// forward sends a request unchanged to the leader and its answer back. It reports false when this broker is to answer
// itself. A forwarded request is not forwarded again: two brokers that each take the other for the leader would send it
// back and forth.
//
// When the leader does not answer, forward waits until another broker leads and sends it the same bytes, which count
// once.
func (s *Server) forward(w http.ResponseWriter, r *http.Request, body []byte) (bool, error) {
	if s.peer == nil {
		return false, nil
	}
	for {
		leader, own, err := s.peer.Leader(r.Context())
		if err != nil || own {
			return false, err
		}
		if r.Header.Get(api.HeaderPassed) != "" {
			return false, broker.Refusef(broker.Unavailable, "try again in a moment", "cannot forward a request twice: %w",
				fsm.ErrNotLeader)
		}
		answer, err := s.forwardTo(r, leader, body)
		if errors.Is(err, errLeaderReplaced) {
			continue
		}
		if err != nil {
			return false, broker.Refusef(broker.Unavailable, "try again; it is safe to repeat, because duplicates are ignored",
				"the leader did not respond: %w", err)
		}
		w.Header().Set(api.HeaderLeader, leader.Address)
		s.logFailure(r, answer.Write(w))
		return true, nil
	}
}

// errLeaderReplaced says that another broker leads than the one that was asked and has not answered.
var errLeaderReplaced = errors.New("another broker has become the leader")

// leaderCheckEvery is how often forwardTo checks that the broker it asked still leads.
const leaderCheckEvery = 50 * time.Millisecond

// forwardTo waits for a leader's answer for as long as it leads.
func (s *Server) forwardTo(r *http.Request, leader policy.Broker, body []byte) (api.Forwarded, error) {
	ctx, cancel := context.WithCancelCause(r.Context())
	defer cancel(nil)
	go s.cancelWhenReplaced(ctx, leader, cancel)
	answer, err := s.peers.Forward(ctx, leader, r, body)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return answer, err
}

// cancelWhenReplaced cancels with errLeaderReplaced as soon as another broker leads, until ctx ends.
func (s *Server) cancelWhenReplaced(ctx context.Context, leader policy.Broker, cancel context.CancelCauseFunc) {
	look := time.NewTicker(leaderCheckEvery)
	defer look.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-look.C:
		}
		if now, _, err := s.peer.Leader(ctx); err == nil && now.Identity != leader.Identity {
			cancel(errLeaderReplaced)
		}
	}
}
